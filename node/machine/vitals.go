package machine

import (
	"encoding/binary"
	"iter"
	"maps"
	"time"

	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// This file has the figures from which a status finds stuck consumers. No command depends on them.

// Vitals are a consumer's signs of trouble. Times are timestamps of the log, or 0 for never.
type Vitals struct {
	Created, LastAck, LastDelivery int64
	// HeldUntil is the time until which a worker may still work on an unacknowledged message. WorkedUntil is the
	// same for a message that a worker has reported as in progress.
	HeldUntil, WorkedUntil int64
	// MostDeliveries is the highest number of deliveries among the 64 oldest unacknowledged messages,
	// or 0 if none was redelivered.
	MostDeliveries uint64
	// Missed counts the undelivered messages that the stream's limits have removed. It may begin at 0 again. MissedAt
	// is the time of the last removal, and MissedNew says that one of the messages was stored after the consumer was
	// created.
	Missed    uint64
	MissedAt  int64
	MissedNew bool
	// SmallPull is the max_bytes of a pull request that the next message has exceeded at the time SmallPullAt. It
	// is 0 after any delivery.
	SmallPull   uint64
	SmallPullAt int64
	// WorkerWaitedAt is the time of the last Batch.NoteWaitingWorker.
	WorkerWaitedAt int64
}

// SmallPullInterval is the pause after which a leader repeats a Batch.NoteSmallPull or a Batch.NoteWaitingWorker.
const SmallPullInterval = time.Minute

// smallPull is the last Batch.NoteSmallPull, with the consumer sequence of the delivery that it is about.
type smallPull struct {
	maxBytes, nextSeq uint64
	at                int64
}

// inspectedDeliveries bounds the work of Vitals.
const inspectedDeliveries = 64

// Vitals returns the consumer's signs of trouble.
func (c *Consumer) Vitals() Vitals {
	v := Vitals{Created: c.created, LastAck: c.position.LastAck(), LastDelivery: c.position.LastDelivery()}
	v.WorkerWaitedAt = c.workerWaitedAt
	unacked := &c.position.Unacked
	if d := unacked.At(c.progress.seq); d != nil && d.Due == c.progress.due {
		v.WorkedUntil = d.Due
	}
	v.HeldUntil = max(v.WorkedUntil, c.heldUntil(unacked.NextDue()), c.heldUntil(unacked.NextFinal()))
	v.Missed, v.MissedAt, v.MissedNew = c.losses.Missed()
	if p := c.smallPull; p != nil && p.nextSeq == c.NextSeq() {
		v.SmallPull, v.SmallPullAt = p.maxBytes, p.at
	}
	if unacked.Redelivered() > 0 {
		for d, n := unacked.After(0), 0; d != nil && n < inspectedDeliveries; d, n = unacked.After(d.Seq), n+1 {
			v.MostDeliveries = max(v.MostDeliveries, uint64(d.Count))
		}
	}
	return v
}

// OldestWaiting returns the sequence of the oldest undelivered message. It subtracts the messages that it
// inspects from budget, and fails when that is used up. The next call then continues the search.
func (c *Consumer) OldestWaiting(budget *int) (seq uint64, found bool) {
	c.catchUp()
	return c.position.OldestWaiting(budget)
}

// EachConsumerAndCopy is EachConsumer with the Direct consumers.
func (m *Machine) EachConsumerAndCopy() iter.Seq[*Consumer] {
	return func(yield func(*Consumer) bool) {
		for c := range maps.Values(m.consumers) {
			if !c.stream.intake && !yield(c) {
				return
			}
		}
	}
}

// progress is the last AckProgress: its message, and the end of the ack wait that it began. It is replicated from
// level 6 on.
type progress struct {
	seq uint64
	due int64
}

// savedProgress returns the progress as far as it is part of the replicated state.
func (c *Consumer) savedProgress() progress {
	if c.progress == (progress{}) || !c.stream.machine.CountsLosses() {
		return progress{}
	}
	return c.progress
}

// append encodes the progress for a checkpoint. It appends nothing for the zero value.
func (p progress) append(dst []byte) []byte {
	if p == (progress{}) {
		return dst
	}
	return binary.AppendUvarint(binary.AppendUvarint(dst, p.seq), uint64(p.due))
}

func readProgress(r *protocol.Reader) progress {
	return progress{seq: r.Uvarint(), due: int64(r.Uvarint())}
}

// heldUntil returns the end of the ack wait of a delivery that a worker may still have, or 0. A worker has handed
// back a message that is due later than its delivery explains. A long step of a backoff is a delay too, so only
// the first step counts.
func (c *Consumer) heldUntil(d *inflight.Delivery) int64 {
	last := c.position.LastDelivery()
	if d == nil || c.position.DeliveredAt(d) > last {
		return 0
	}
	return min(d.Due, nanos.Add(last, nanos.Span(c.config.AckWait)))
}
