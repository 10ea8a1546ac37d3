package migrate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/consumerfilter"
	"holdfast/internal/migrateapi"
	"holdfast/node/machine"
)

// copyConsumers replaces the stream's consumers, after its messages were copied. Migrated has the
// names of the consumers that earlier runs created.
func (j *job) copyConsumers(ctx context.Context, info *server.StreamInfo, migrated []string) error {
	consumers, err := j.source.Consumers(ctx, j.name)
	if err != nil {
		return err
	}
	states, err := j.consumerStates(ctx, info, consumers)
	if err != nil {
		return err
	}
	// The consumers of a work queue must not overlap, so old ones go first. An interest stream drops
	// the messages that no consumer needs, so there they go last.
	workQueue := info.Config.Retention == server.WorkQueuePolicy
	deleteOld := func() error {
		for _, name := range migrated {
			if now := findConsumer(consumers, name); now == nil || workQueue && len(consumers) > 1 {
				if err := j.target.deleteConsumer(ctx, j.name, name); err != nil {
					return err
				}
			}
		}
		return nil
	}
	if workQueue {
		if err := deleteOld(); err != nil {
			return err
		}
	}
	for _, c := range consumers {
		if state := states[c.Name]; state != nil && mayHaveWaiting(c) && state.Delivered.Stream < c.Delivered.Stream {
			j.notes = append(j.notes, fmt.Sprintf("messages of the consumer %q may wait for their keys, so the target delivers all from sequence %d again; "+
				"to avoid that, let the workers finish them, and run the command again", c.Name, state.Delivered.Stream+1))
		}
		if err := j.target.replaceConsumer(ctx, j.name, c, states[c.Name]); err != nil {
			return err
		}
	}
	if workQueue {
		return nil
	}
	return deleteOld()
}

// consumerStates returns the state of each consumer, or nil for one that has not started. The API
// only counts unacknowledged messages. Mostly the counts allow just one set of them. Otherwise the
// source is asked for the set, which may be expensive.
func (j *job) consumerStates(ctx context.Context, info *server.StreamInfo, consumers []*server.ConsumerInfo) (map[string]*server.ConsumerState, error) {
	states := make(map[string]*server.ConsumerState)
	var unclear []string
	for _, c := range consumers {
		if notStarted(c, &info.State) {
			continue
		}
		state, err := j.deduceState(ctx, c)
		if err != nil {
			return nil, err
		}
		states[c.Name] = state
		if mayHaveWaiting(c) || len(state.Pending) != c.NumAckPending || c.NumRedelivered > 0 && (c.NumAckPending > 0 || info.Config.Retention != server.LimitsPolicy) {
			unclear = append(unclear, c.Name)
		}
	}
	// While applications are at work, the states are out of date at once anyway.
	idle := info.State.LastSeq == j.info.State.LastSeq && slices.EqualFunc(consumers, j.consumers, samePosition)
	if len(unclear) == 0 || !idle {
		return states, nil
	}
	listed, err := j.source.ConsumerStates(ctx, j.name, unclear)
	if err != nil {
		return nil, err
	}
	for _, name := range unclear {
		c := findConsumer(consumers, name)
		if exact := listed[name]; exact != nil && (len(exact.Pending) == c.NumAckPending || mayHaveWaiting(c)) {
			for _, p := range exact.Pending {
				if p != nil { // the target would ignore a delivery with an impossible number
					p.Sequence = max(min(p.Sequence, c.Delivered.Consumer), 1)
				}
			}
			states[name] = position(c)
			states[name].Pending, states[name].Redelivered = exact.Pending, exact.Redelivered
			if mayHaveWaiting(c) {
				states[name].Delivered.Stream = exact.Delivered.Stream
			}
		} else if states[name].Delivered.Consumer != c.Delivered.Consumer {
			j.notes = append(j.notes, fmt.Sprintf("the source does not reveal which %d messages of the consumer %q are unacknowledged, "+
				"so the target delivers all from sequence %d again; to avoid that, let the application acknowledge them, and run the command again",
				c.NumAckPending, name, states[name].Delivered.Stream+1))
		}
	}
	return states, nil
}

// mayHaveWaiting reports whether a consumer with order per key may have passed messages that it has yet to
// deliver. JetStream's state cannot express them, so the consumer is rewound to the oldest one.
func mayHaveWaiting(c *server.ConsumerInfo) bool {
	return c.Config.Metadata[machine.OrderedByKey] != "" && c.NumPending > 0 && c.AckFloor.Stream < c.Delivered.Stream
}

func samePosition(a, b *server.ConsumerInfo) bool {
	return a.Name == b.Name && a.Delivered.Consumer == b.Delivered.Consumer && a.AckFloor.Consumer == b.AckFloor.Consumer && a.NumAckPending == b.NumAckPending
}

// notStarted reports whether a consumer has delivered nothing, and its configuration describes its
// start better than a position does.
func notStarted(c *server.ConsumerInfo, stream *server.StreamState) bool {
	policy := c.Config.DeliverPolicy
	return c.Delivered.Consumer == 0 && (policy == server.DeliverByStartSequence && c.Delivered.Stream < c.Config.OptStartSeq ||
		policy == server.DeliverLastPerSubject && c.Created.After(stream.LastTime))
}

// position returns a consumer's state without its unacknowledged messages.
func position(c *server.ConsumerInfo) *server.ConsumerState {
	return &server.ConsumerState{
		Delivered: server.SequencePair{Consumer: c.Delivered.Consumer, Stream: c.Delivered.Stream},
		AckFloor:  server.SequencePair{Consumer: c.AckFloor.Consumer, Stream: c.AckFloor.Stream},
	}
}

// deduceState works out a state from the counts. If they allow several, it sets the consumer back to
// its ack floor, so that no unacknowledged message is lost.
func (j *job) deduceState(ctx context.Context, c *server.ConsumerInfo) (*server.ConsumerState, error) {
	state := position(c)
	if mayHaveWaiting(c) {
		state.Delivered.Stream = max(c.AckFloor.Stream+1, c.Config.OptStartSeq) - 1
		return state, nil
	}
	if c.NumAckPending <= 0 {
		return state, nil
	}
	request := migrateapi.SequencesRequest{First: max(c.AckFloor.Stream+1, c.Config.OptStartSeq), Last: c.Delivered.Stream, Filters: consumerfilter.Of(c.Config)}
	var newest []uint64 // the last candidates, at most NumAckPending
	var older uint64    // the number of other candidates
	err := j.target.eachSequence(ctx, j.name, request, func(seq uint64) {
		if newest = append(newest, seq); len(newest) > c.NumAckPending {
			newest, older = newest[1:], older+1
		}
	})
	if err != nil {
		return nil, err
	}
	// If every delivery above the floor is unacknowledged, older candidates precede the consumer's start.
	consecutive := c.Delivered.Consumer-c.AckFloor.Consumer == uint64(c.NumAckPending) && c.Config.DeliverPolicy != server.DeliverLastPerSubject &&
		c.Config.Metadata[machine.OrderedByKey] == "" // with keys, the last deliveries need not be the newest messages
	if older > 0 && !consecutive {
		state.AckFloor.Stream = request.First - 1
		state.Delivered = state.AckFloor
		return state, nil
	}
	delivered := time.Now()
	if c.Delivered.Last != nil {
		delivered = *c.Delivered.Last
	}
	state.Pending = make(map[uint64]*server.Pending, len(newest))
	for i, seq := range newest {
		state.Pending[seq] = &server.Pending{Sequence: min(c.AckFloor.Consumer+uint64(i)+1, c.Delivered.Consumer), Timestamp: delivered.UnixNano()}
	}
	return state, nil
}
