package api

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// prepareSourcing adapts the request for a consumer through which another stream, here or elsewhere,
// sources from this one. The other side sends the same name each time. A stream with limits retention
// creates a new consumer for each request. A stream with interest or work queue retention creates a
// durable consumer instead. Its flow control acknowledges the messages that the other side has stored,
// and it restarts after those.
func (a *Service) prepareSourcing(r *call, s *machine.Stream, config *server.ConsumerConfig) *server.ApiError {
	if !config.Direct && !config.Sourcing {
		return nil
	}
	rc := newReceiver(r.Header, wire.ReceiverName(config), startOf(config))
	rc.identifies, rc.startsOver = true, natsheader.Index(r.Header, wire.NextSequence) >= 0
	rc.impliesStart = config.DeliverPolicy == server.DeliverByStartTime && natsheader.Index(r.Header, wire.ImpliedStart) >= 0
	earlier := s.Consumer(config.Name)
	if config.Direct && config.Sourcing && config.Name != "" {
		if s.Config().Retention == server.LimitsPolicy {
			rc.consumer = config.Name
			earlier = rc.newestDirect(s, config.Name)
			config.Name += "-" + wire.RandomName(a.Random, 8)
		} else {
			wire.SourceDurably(config)
			// Such a stream holds only the messages that still wait for somebody, so their age is no reason to skip them.
			if rc.impliesStart {
				config.DeliverPolicy, config.OptStartTime = server.DeliverAll, nil
			}
		}
	}
	if rc.identity == "" && config.Metadata["_nats.mirror.stream"] != "" && rc.last > s.LastSeq() {
		a.Logger.Warn("a mirror asks for a sequence beyond the end of this stream, and will skip the messages before it; unless that is its opt_start_seq, recreate the mirror",
			"stream", s.Name(), "receiver", rc.name, "asks_for", rc.next, "last", s.LastSeq())
	}
	if !a.identify(rc, s, earlier) {
		if config.Metadata["_nats.src.stream"] != "" && !rc.holdfast { // its next request will look like that of a new source
			a.reportGap(rc, s, max(s.Config().FirstSeq, 1), wire.RemovedUpTo(s), 0)
		}
		return server.NewJSConsumerStreamIdentityMismatchError(s.Identity())
	}
	r.receiver = rc
	if rc.resumes && config.DeliverPolicy == server.DeliverByStartSequence {
		config.OptStartSeq = rc.next
	}
	if branch := rc.branch(); branch != "" && config.Direct && config.Metadata != nil {
		config.Metadata[branchKey] = branch
	}
	a.warnOfSkipped(s, config)
	if config.Sourcing && config.Durable != "" {
		wire.KeepStart(s, config)
		rc.refilters = earlier != nil && !slices.Equal(consumerfilter.Of(earlier.Config()), consumerfilter.Of(config))
		rc.keepRefiltering(s, config)
	}
	return nil
}

// acceptReceipt proposes the last ack of a source, ahead of the command that changes or deletes its consumer.
func (a *Service) acceptReceipt(header []byte, c *machine.Consumer) {
	receipt, ok := wire.ReceiptIn(header)
	config := c.Config()
	if !ok || !config.Sourcing || config.AckPolicy != server.AckFlowControl || receipt.Filters != wire.FilterHash(consumerfilter.Of(config)) {
		return
	}
	for _, d := range c.Unacked(receipt.Seq, 1) {
		if d.Seq == receipt.Seq && d.Stamp == receipt.Date {
			a.Batcher.MakeRoom(2 * frontend.CommandOverhead)
			a.Batcher.Builder().Acks(c.Incarnation(), []machine.Ack{{Kind: machine.AckDone, StreamSeq: d.Seq, ConsumerSeq: d.ConsumerSeq, Deliveries: 1}})
		}
	}
}

// startOf returns the sequence at which a consumer is to begin, or 0 if its policy names none.
func startOf(config *server.ConsumerConfig) uint64 {
	if config.DeliverPolicy == server.DeliverAll {
		return 1
	}
	return config.OptStartSeq
}

// resetSourcing resets an existing durable sourcing consumer to its ack floor, after the command that
// creates or updates it. If that command succeeds, the response describes the result of the reset.
// Otherwise created gets the error.
func (a *Service) resetSourcing(r *call, s *machine.Stream, config *server.ConsumerConfig, created *machine.Result) {
	existing := s.Consumer(config.Name)
	if existing == nil || !config.Sourcing || config.Durable == "" {
		return
	}
	a.Batcher.Wait(frontend.Waiter{Completion: frontend.OnApplied(func(result *machine.Result) { created.Err = result.Err })}, nil)
	// Under other filters, the acks say nothing about the messages that the receiver has.
	next := r.receiver.firstWanted(s)
	if r.receiver.refilters && r.receiver.holdfast && next > 0 && existing.MayResetTo(next) {
		a.Batcher.Builder().ResetConsumer(existing.Incarnation(), next)
		return
	}
	a.addReset(r.receiver, existing)
}

// countSkipped returns how many messages for a consumer its stream has before the consumer's start time.
func countSkipped(c *machine.Consumer) uint64 {
	s, config := c.Stream(), c.Config()
	if config.OptStartTime == nil {
		return 0
	}
	return wire.CountBefore(s, s.SequenceAt(config.OptStartTime.UnixNano()), consumerfilter.Of(config))
}

// warnOfSkipped logs that a new source begins behind messages of its origin. The receiver may be nats-server,
// which does not log that.
func (a *Service) warnOfSkipped(s *machine.Stream, config *server.ConsumerConfig) {
	receiver := config.Metadata["_nats.src.stream"]
	if receiver == "" || config.OptStartTime == nil || s.Consumer(config.Name) != nil {
		return
	}
	if state, start := s.State(), s.SequenceAt(config.OptStartTime.UnixNano()); state.Msgs > 0 && start > state.FirstSeq {
		a.Logger.Warn("a new source skips the earlier messages of this stream; give the source opt_start_seq: 1 to copy them",
			"stream", s.Name(), "receiver", receiver, "skipped_up_to", start-1)
	}
}
