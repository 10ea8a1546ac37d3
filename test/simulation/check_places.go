package simulation

import "holdfast/node/machine"

// The rule for MaxAckPending. A message takes a place from its first delivery on, also while that delivery is
// uncommitted. An early delivery needs a free place. A client frees a place by its ack, which need not be committed. But
// with a single place, only a committed ack frees it.

// earlyDelivery names a delivery that a process has sent before its commit.
type earlyDelivery struct {
	sender      *process
	consumerSeq uint64
}

// takesPlace checks that an early delivery finds a free place.
func (c *checks) takesPlace(t *consumerTruth, consumer *machine.Consumer, d earlyDelivery, seq uint64) {
	if t.early == nil {
		t.early = map[earlyDelivery]uint64{}
	}
	t.early[d] = seq
	limit := consumer.Config().MaxAckPending
	_, unacked := consumer.Backlog()
	taken := unacked + int(d.consumerSeq-consumer.NextSeq())
	if limit <= 0 || taken < limit {
		return
	}
	if limit > 1 {
		taken -= t.uncommittedAcks(consumer, d)
	}
	if taken >= limit {
		c.world.fail("sent too early: %s delivers message %d to %s, although %d of %d places are taken",
			d.sender.host.name, seq, consumer.Name(), taken, limit)
	}
	c.saw("uncommitted ack freed a place")
}

// uncommittedAcks counts the messages before a delivery that a client has acknowledged, and that the sender's state has not settled.
func (t *consumerTruth) uncommittedAcks(consumer *machine.Consumer, d earlyDelivery) (count int) {
	for seq := consumer.State().AckFloor.Stream + 1; seq <= consumer.LastGiven(); seq++ {
		if _, open := consumer.Unanswered(seq); open && t.acked[seq] {
			count++
		}
	}
	for earlier := consumer.NextSeq(); earlier < d.consumerSeq; earlier++ {
		if seq := t.early[earlyDelivery{d.sender, earlier}]; t.acked[seq] {
			count++
		}
	}
	return count
}
