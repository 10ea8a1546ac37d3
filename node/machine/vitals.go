package machine

import (
	"iter"
	"maps"

	"holdfast/node/machine/internal/nanos"
)

// This file has the figures from which a status finds stuck consumers. No command depends on them.

// Vitals are a consumer's signs of trouble. Times are timestamps of the log, or 0 for never.
type Vitals struct {
	Created, LastAck int64
	// MostDeliveries is the highest number of deliveries among the 64 oldest unacknowledged messages,
	// or 0 if none was redelivered.
	MostDeliveries uint64
	// Missed counts the undelivered messages that the stream's limits have removed. It is not replicated, and
	// begins at 0 when the state is restored. MissedAt is the time of the last removal, and MissedNew says
	// that one of the messages was stored after the consumer was created.
	Missed    uint64
	MissedAt  int64
	MissedNew bool
}

// missedMessages has the fields of that name in Vitals.
type missedMessages struct {
	count uint64
	at    int64
	new   bool
}

// inspectedDeliveries bounds the work of Vitals.
const inspectedDeliveries = 64

// Vitals returns the consumer's signs of trouble.
func (c *Consumer) Vitals() Vitals {
	v := Vitals{Created: c.created, LastAck: c.position.LastAck()}
	if m := c.missed; m != nil {
		v.Missed, v.MissedAt, v.MissedNew = m.count, m.at, m.new
	}
	if unacked := &c.position.Unacked; unacked.Redelivered() > 0 {
		for d, n := unacked.After(0), 0; d != nil && n < inspectedDeliveries; d, n = unacked.After(d.Seq), n+1 {
			v.MostDeliveries = max(v.MostDeliveries, uint64(d.Count))
		}
	}
	return v
}

// OldestWaiting returns the sequence of the oldest undelivered message. It subtracts the messages that it
// inspects from budget, and fails when that is used up. The next call then continues the search.
func (c *Consumer) OldestWaiting(budget *int) (seq uint64, found bool) {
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

// discardedByLimits reports whether a message that is about to be removed exceeds a limit of the stream, and
// returns its timestamp if so. A newer value that replaces an older one, as in a bucket, is no such case.
func (s *Stream) discardedByLimits(seq uint64) (timestamp int64, discarded bool) {
	if len(s.consumers.all) == 0 || s.purging {
		return 0, false
	}
	config := s.config
	discarded = seq == s.messages.FirstSeq() && s.overTotals()
	if !discarded && config.MaxMsgsPer > 1 && !config.AllowRollup {
		id, _ := s.messages.Index().SubjectOf(seq)
		discarded = int64(s.messages.Subjects().Count(id)) > config.MaxMsgsPer
	}
	age := nanos.Span(config.MaxAge)
	if !discarded && age <= 0 {
		return 0, false
	}
	timestamp = s.messages.TimestampOf(seq)
	return timestamp, discarded || timestamp <= s.machine.now-age
}

// discarded is gone for a message that the limits have removed. It notes if the message was undelivered.
func (c *Consumer) discarded(seq uint64, id uint32, subject string, timestamp int64) {
	waiting := c.position.Waiting()
	c.gone(seq, id, subject)
	if c.position.Waiting() == waiting {
		return
	}
	if c.missed == nil {
		c.missed = &missedMessages{}
	}
	m := c.missed
	m.count, m.at, m.new = m.count+1, c.stream.machine.now, m.new || timestamp > c.created
}
