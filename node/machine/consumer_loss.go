package machine

import (
	"iter"
	"math"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/deadletter"
	"holdfast/node/machine/internal/streaming"
)

// A message that leaves a consumer's reach before it was acknowledged is counted at that consumer, with its cause
// and its sequence. So each message that a consumer wants is acknowledged, still open, or counted.
//
// A consumer without acks acknowledges a message by delivering it, and a dead letter is acknowledged by its copy.
// From level 7 on, a delivered message leaves the count again if its ack arrives afterwards, if a reset brings it back,
// or if it becomes a dead letter.
//
// A removal visits the consumers that want the message's subject anyway, so the count needs no further visit.
// The groups of NATS Streaming are visited once for a run of removals; see streaming.Removals.
// Cursors count nothing, because they are not in the log.

// ConsumerLoss sums up the messages that a consumer has lost by one cause.
type ConsumerLoss = consumerloss.Loss

// CountsLosses reports whether the cluster's level lets consumers count their losses.
func (m *Machine) CountsLosses() bool { return m.Level() >= feature.LossCounts }

// Losses returns a copy of the consumer's losses at the timestamp now. They end when the operator clears them, or
// after a day without another loss. Intended losses do not extend the time of the others.
func (c *Consumer) Losses(now int64) []ConsumerLoss {
	return c.savedLosses().Open(c.stream.machine.momentAt(now).Declaring(c.IntendedLosses()))
}

// IntendedLosses returns the causes that the metadata of the consumer or of its stream declares as intended. A key
// of a bucket or an object is meant to expire, so a copy does not miss it.
func (c *Consumer) IntendedLosses() losscause.Set {
	intended := c.intended | c.stream.intended
	isBucket := strings.HasPrefix(c.stream.Name(), "KV_") || strings.HasPrefix(c.stream.Name(), "OBJ_")
	if isBucket && c.config.AckPolicy == server.AckFlowControl {
		intended |= 1<<losscause.MaxAge | 1<<losscause.TTL
	}
	return intended
}

// lossMoment returns the present moment for a change of the consumer's losses.
func (c *Consumer) lossMoment() consumerloss.Moment {
	return c.stream.ledgerMoment().Declaring(c.stream.machine.replicatedCauses(c.intended))
}

// pagerPrefix begins the name of the consumer that `nats stream view` creates, and deletes when it quits.
const pagerPrefix = "stream_pager_"

// reconnectThreshold is the default inactive_threshold of a consumer without a durable name. It only bridges a reconnect.
const reconnectThreshold = 5 * time.Second

// IsWorker reports whether somebody relies on the consumer to get all its messages. One that is not meant to last
// only looks, unless its acks remove jobs, it has dead letters, it feeds a copy, or a stream stores its deliveries.
//
// It holds at every level, because all consumers count their losses. The replicated state uses isLedgerWorker.
func (c *Consumer) IsWorker() bool {
	outlivesClient := c.config.InactiveThreshold > reconnectThreshold && !strings.HasPrefix(c.name, pagerPrefix)
	return c.isWorkerAtLevel7() || (outlivesClient && c.config.AckPolicy != server.AckNone) || c.RelaysInto() != nil
}

// isLedgerWorker is IsWorker as far as all members at the cluster's level agree on it.
func (c *Consumer) isLedgerWorker() bool {
	if c.stream.machine.Level() < feature.LastingWorkers {
		return c.isWorkerAtLevel7()
	}
	return c.IsWorker()
}

func (c *Consumer) isWorkerAtLevel7() bool {
	isPager := c.config.InactiveThreshold > 0 && strings.HasPrefix(c.config.Durable, pagerPrefix)
	lasts := c.config.Durable != "" && !isPager
	return lasts || c.stream.config.Retention == server.WorkQueuePolicy || c.letters != nil || c.Direct() || c.feedsStream()
}

// savedLosses returns the losses as far as they are part of the replicated state. Below level 6, each member counts
// for its own Vitals only.
func (c *Consumer) savedLosses() *consumerloss.Record {
	if c.losses.IsZero() || c.stream.machine.CountsLosses() {
		return &c.losses
	}
	return &consumerloss.Record{}
}

// StanLosses is Consumer.Losses for a group of NATS Streaming.
func (m *Machine) StanLosses(g *StanGroup, now int64) []ConsumerLoss {
	at := m.momentAt(now)
	if s := m.byID[g.Channel.Stream]; s != nil {
		at = at.Declaring(s.intended)
	}
	return streaming.OpenLosses(g, at)
}

// EachStanGroup yields the groups of NATS Streaming whose channel has a stream, in no order. Like EachConsumer, it
// allows entries to be applied between its steps.
func (m *Machine) EachStanGroup() iter.Seq2[*Stream, *StanGroup] {
	return func(yield func(*Stream, *StanGroup) bool) {
		for _, registry := range m.streaming {
			for g := range registry.Groups {
				s := m.byID[g.Channel.Stream]
				if s != nil && !g.Deleted() && !yield(s, g) {
					return
				}
			}
		}
	}
}

func (m *Machine) momentAt(now int64) consumerloss.Moment {
	return consumerloss.Moment{Index: m.index, Now: now, Cleared: m.cleared.Index()}
}

// countsLosses reports whether messages that leave the stream now count as lost. A backup or the source of a
// migration still has the messages that it removes.
func (s *Stream) countsLosses() bool { return s.machine.CountsLosses() && !s.copying() }

// countingRegistry returns the registry of the stream's channels, or nil if no channel counts its losses.
func (s *Stream) countingRegistry() *streaming.Registry {
	registry := s.machine.streaming[s.account.name]
	if registry == nil || len(registry.ChannelsOf(s.incarnation)) == 0 || !s.countsLosses() {
		return nil
	}
	return registry
}

// settleChannels lets the groups of NATS Streaming count the messages that were removed since the last call.
func (m *Machine) settleChannels() { m.channelRemovals.Settle(m.momentAt(m.now)) }

// loseAll counts the open messages of all consumers and groups, before the stream removes all its messages.
func (s *Stream) loseAll(cause losscause.Cause) {
	for _, c := range s.consumers.all {
		c.countLoss(cause, c.position.Open())
	}
	if registry := s.countingRegistry(); registry != nil {
		registry.LoseAll(s.machine.momentAt(s.machine.now), s.incarnation, cause)
	}
}

// countLoss counts messages that have left the consumer's reach.
func (c *Consumer) countLoss(cause losscause.Cause, lost consumerloss.Messages) {
	if lost.Count > 0 && !c.stream.copying() {
		c.losses.Add(c.lossMoment(), cause, lost)
		c.touchCount()
	}
}

// loseDelivered counts a message that was delivered.
func (c *Consumer) loseDelivered(cause losscause.Cause, seq uint64) {
	c.countLoss(cause, consumerloss.Messages{Range: consumerloss.One(seq), Delivered: 1})
	hasLateAcks := c.confirmsCopies() || (c.isLedgerWorker() && !c.feedsStream())
	if !cause.Intended() && c.stream.keepsLedger() && hasLateAcks {
		c.losses.AllowRevoking(cause, seq)
	}
}

// revoke takes back the losses of delivered messages between two sequences, as far as applies holds.
func (c *Consumer) revoke(first, last uint64, applies func(cause losscause.Cause, seq uint64) bool) {
	if c.losses.Revoke(first, last, applies) {
		c.touchCount()
	}
}

// revokeAcknowledged takes back the losses that a late ack covers. With AckAll, the late ack of a given-up message
// also covers those that were given up since the previous ack. Any other ack covers no earlier message that was given
// up, because the worker has gone on without it.
func (c *Consumer) revokeAcknowledged(a *Ack) {
	if c.losses.IsZero() || a.StreamSeq > c.position.LastGiven() {
		return
	}
	first, firstGivenUp := a.StreamSeq, a.StreamSeq
	if c.config.AckPolicy == server.AckAll {
		first = 0
		if c.stream.machine.KnowsSenders() && c.losses.MayRevoke(losscause.MaxDeliver, a.StreamSeq) {
			firstGivenUp = min(c.standing.acknowledged+1, a.StreamSeq)
		}
		c.noteAcknowledged(a.StreamSeq)
	}
	c.revoke(first, a.StreamSeq, func(cause losscause.Cause, seq uint64) bool {
		return seq >= firstGivenUp || cause != losscause.MaxDeliver
	})
}

// confirmsCopies reports whether the consumer's acks come from a copy, and take losses back.
func (c *Consumer) confirmsCopies() bool {
	return c.config.AckPolicy == server.AckFlowControl && c.stream.machine.KnowsSenders()
}

// revokeCopied takes back the losses that the ack of a copy covers. A copy that misses a delivery has its consumer reset
// before it goes on. So it has every message that was delivered between the last reset and the acknowledged one.
func (c *Consumer) revokeCopied(a *Ack) {
	if a.StreamSeq > c.position.LastGiven() {
		return
	}
	c.revoke(0, a.StreamSeq, func(_ losscause.Cause, seq uint64) bool {
		c.confirm(max(seq, c.Confirmed())) // names the gap if the copy is restored from a backup
		return true
	})
}

// revokeRedelivered takes back the losses of the messages that the consumer delivers after a restart at a sequence.
func (c *Consumer) revokeRedelivered(from uint64) {
	c.revoke(from, math.MaxUint64, func(_ losscause.Cause, seq uint64) bool {
		id, live := c.stream.messages.Index().SubjectOf(seq)
		return live && c.position.Wants(id) && !c.position.Reached(seq)
	})
}

// revokeLetters takes back the losses of the given-up messages that have become dead letters.
func (c *Consumer) revokeLetters() {
	c.revoke(0, math.MaxUint64, func(_ losscause.Cause, seq uint64) bool { return c.letterWaits(seq) })
}

// loseUndelivered counts a message that was removed before its first delivery.
func (c *Consumer) loseUndelivered(r consumerloss.Removal) {
	c.countLoss(r.Cause, consumerloss.Messages{Range: consumerloss.One(r.Seq), New: r.Timestamp > c.created})
}

// abandonLetters counts the waiting letters of a consumer that is about to have no dead letters any more.
func (c *Consumer) abandonLetters() {
	for _, seq := range c.WaitingLetters() {
		cause := losscause.Term
		if letter, _ := c.Letter(seq); letter.Reason == deadletter.MaxDeliver {
			cause = losscause.MaxDeliver
		}
		c.loseDelivered(cause, seq)
	}
}

// causeUnneeded is the cause for a message that an interest or work queue stream keeps for no consumer. A consumer can
// have such a message open only from before a change of its filters.
const causeUnneeded = losscause.Filter

// describeRemoval returns the removal of a live message. It corrects the cause where two apply.
func (s *Stream) describeRemoval(seq uint64, cause losscause.Cause) consumerloss.Removal {
	if s.messages.ReplacedSubjects() > 0 {
		id, _ := s.messages.Index().SubjectOf(seq)
		if s.messages.IsReplaced(seq, id) {
			cause = losscause.Replaced
		}
	}
	if cause == losscause.Replaced && s.leavesMarkers() && s.timeLeft(seq, s.machine.now) <= 0 { // by its marker
		cause = s.expiryCause(seq)
	}
	if cause.Intended() {
		return consumerloss.Removal{Seq: seq, Cause: cause}
	}
	return consumerloss.Removal{Seq: seq, Cause: cause, Timestamp: s.messages.TimestampOf(seq)}
}

// totalsCause returns the limit that a stream exceeds while overTotals holds.
func (s *Stream) totalsCause() losscause.Cause {
	if msgs, _ := s.messages.Visible(); s.config.MaxMsgs > 0 && msgs > s.config.MaxMsgs {
		return losscause.MaxMsgs
	}
	return losscause.MaxBytes
}

// perSubjectCause returns the cause for a message beyond MaxMsgsPer. In a bucket, and in a stream of last values,
// the newer message is meant to replace it.
func (s *Stream) perSubjectCause() losscause.Cause {
	isBucket := strings.HasPrefix(s.config.Name, "KV_")
	if !s.machine.KeepsLedgers() {
		isBucket = s.config.AllowRollup
	}
	if s.config.MaxMsgsPer == 1 || isBucket {
		return losscause.Replaced
	}
	return losscause.MaxPerSubject
}
