package machine

import "time"

// Unacked describes a message that a consumer has delivered, and that awaits its ack.
type Unacked struct {
	Seq         uint64 // in the stream
	ConsumerSeq uint64 // of the first delivery
	Deliveries  uint64
	Stamp       int64 // of the message, as in the subject of its ack
	// Due is when the message is delivered again or given up, or zero for never. IsDue says that the log has reached it.
	Due   time.Time
	IsDue bool
}

// Unacked returns at most limit unacknowledged messages, from a stream sequence on.
func (c *Consumer) Unacked(from uint64, limit int) (list []Unacked) {
	unacked, m := &c.position.Unacked, c.stream.machine
	for d := unacked.After(max(from, 1) - 1); d != nil && len(list) < limit; d = unacked.After(d.Seq) {
		stored, _ := c.stream.Message(d.Seq)
		u := Unacked{Seq: d.Seq, ConsumerSeq: d.ConsumerSeq, Deliveries: uint64(d.Count), Stamp: stored.Stamp}
		if d.Due > 0 {
			u.Due, u.IsDue = c.stream.messages.Time(d.Due), d.Due <= m.now
		}
		list = append(list, u)
	}
	return list
}
