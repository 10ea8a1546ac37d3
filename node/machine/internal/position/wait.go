package position

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
)

// wait returns the time from a message's delivery with that count to its next delivery.
func (p *Position) wait(deliveries uint32) int64 { return waitOf(p.config, deliveries) }

// waitOf is wait for a configuration. A backoff step of 0 lasts as long as the first step, which is
// the ack wait (consumer.ackWait of the NATS server).
func waitOf(config *server.ConsumerConfig, deliveries uint32) int64 {
	if n := len(config.BackOff); n > 0 {
		if step := nanos.Span(config.BackOff[min(max(int(deliveries), 1), n)-1]); step > 0 {
			return step
		}
	}
	return nanos.Span(config.AckWait)
}

// dueAfter returns when a message that is delivered now, with that count, is due again, or 0 for never.
func (p *Position) dueAfter(deliveries uint32, now int64) int64 {
	return dueIn(now, p.wait(deliveries))
}

func dueIn(now, wait int64) int64 {
	if wait <= 0 {
		return 0
	}
	return nanos.Add(now, wait)
}

// DeliveredAt returns the timestamp of a message's last delivery. A nak with a delay shifts it.
func (p *Position) DeliveredAt(d *inflight.Delivery) int64 { return d.Due - p.wait(d.Count) }

// Retime adjusts the redelivery times after a change of the configuration. A new deliver subject has
// seen none of the unacknowledged messages, so they are due at once.
func (p *Position) Retime(old *server.ConsumerConfig, now int64) {
	switch {
	case old.DeliverSubject != p.config.DeliverSubject:
		p.Unacked.AllDueAt(now)
	case old.AckWait != p.config.AckWait || !slices.Equal(old.BackOff, p.config.BackOff):
		p.Unacked.Retime(func(d *inflight.Delivery) int64 {
			if d.Due <= now { // a message that is due stays due
				return d.Due
			}
			return max(nanos.Add(d.Due-waitOf(old, d.Count), p.wait(d.Count)), 1)
		})
	case old.MaxDeliver != p.config.MaxDeliver:
		p.Unacked.Rearm()
	}
}
