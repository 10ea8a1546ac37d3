package machine

import "github.com/nats-io/nats-server/v2/server"

// FloorFor returns the consumer sequence to propose with a positive ack. Where an ack covers all
// earlier messages, that sequence becomes the ack floor, and acks at or below the floor are
// ignored. A redelivery has a higher sequence than later messages that are still pending, so it
// counts with the sequence of its first delivery. The ack of the last pending message covers
// every delivery.
func (c *Consumer) FloorFor(a Ack) uint64 {
	policy := c.config.AckPolicy
	if policy != server.AckAll && policy != server.AckFlowControl || a.ConsumerSeq <= c.floorConsumer || a.ConsumerSeq >= c.nextSeq {
		return a.ConsumerSeq
	}
	if c.pending.last() <= a.StreamSeq {
		return c.nextSeq - 1
	}
	if d := c.pending.at(a.StreamSeq); d != nil && d.first > c.floorConsumer {
		return d.first
	}
	return a.ConsumerSeq
}
