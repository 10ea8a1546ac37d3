package consume

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/env"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// A consumer that feeds a copy may pass over lost messages while the copy stays connected. Before the next delivery it
// names them in a heartbeat, which other receivers take for an ordinary one. A receiver that misses the heartbeat
// misses the delivery too. It then asks for the consumer again, and the response names the gap.

// gapWatch is the state with which a push consumer finds the gaps of its receiver.
type gapWatch struct {
	// settled is the sequence up to which the receiver has the messages, or was told of their loss. It comes from the
	// receiver's own position, so a lost message that the receiver has is no gap.
	settled     uint64
	undelivered uint64      // wire.Lost.Undelivered when all of these messages were settled
	began       int64       // wire.Lost.Began of that count
	found       [][2]uint64 // gaps that this end has yet to report
	series      env.GapSeries
}

// feedsCopy reports whether the consumer is of a kind that delivers to a source or a mirror.
func (c *consumer) feedsCopy() bool {
	return c.replaceable() || c.config().AckPolicy == server.AckFlowControl
}

// announceGapBefore comes before each delivery.
func (c *consumer) announceGapBefore(d *machine.Delivery) {
	if !c.feedsCopy() {
		return
	}
	w := &c.push.gaps
	if d.StreamSeq > w.settled+1 {
		c.announceGap(d.StreamSeq, d.ConsumerSeq-1)
	}
	w.settled = max(w.settled, d.StreamSeq)
}

// announceLastGap names the losses that no delivery follows.
func (c *consumer) announceLastGap() {
	if !c.feedsCopy() || c.delivering || c.push.dismissed || (c.push.out != nil && c.push.out.unsure) {
		return
	}
	if pending, _ := c.machine.Backlog(); pending == 0 {
		c.announceGap(c.machine.Stream().LastSeq()+1, c.machine.NextSeq()-1)
	}
}

// announceGap tells the receiver of the losses before a sequence. Sent is the consumer sequence of its last delivery.
func (c *consumer) announceGap(before, sent uint64) {
	w, lost := &c.push.gaps, wire.LostBy(c.machine)
	if lost.Began != w.began {
		w.began, w.undelivered = lost.Began, 0
	}
	// The entry that delivers a message may also remove it, and a range then reaches beyond the gap.
	first, last := lost.Between(w.settled, before, lost.Undelivered > w.undelivered)
	if lost.Last < before { // a later delivery of this entry may follow another hole
		w.undelivered = lost.Undelivered
	}
	if last == 0 {
		return
	}
	header := wire.AppendNumberLine([]byte(wire.StatusHeartbeat), server.JSLastConsumerSeq, sent)
	header = wire.AppendNumberLine(header, server.JSLastStreamSeq, w.settled)
	header = wire.AppendPairLine(header, wire.Missing, first, last)
	c.set.Bus.Publish(c.push.subject, nil, append(header, wire.CRLF...), nil)
	w.settled, w.found = last, append(w.found, [2]uint64{first, last})
	c.schedule()
}

// reportGaps runs between deliveries, because a report may close the open batch.
func (c *consumer) reportGaps(now int64) {
	w, s := &c.push.gaps, c.machine.Stream()
	for _, gap := range w.found {
		c.set.ReportInSeries(&w.series, machine.Gap{
			Stream: s.Name(), AtOrigin: true, Peer: wire.ReceiverName(c.config()), Identity: s.Identity(), First: gap[0], Last: gap[1],
		})
	}
	w.found = nil
	c.wakeAt(c.set.ProposeGrowth(&w.series, now))
}
