package consume

import (
	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// The receiver of a consumer in another cluster outlives a wipe or a restore of this one, and may still
// subscribe. It would take new messages for those that it has, and acknowledge them. So a consumer on a line
// delivers nothing until it knows that the receiver's position belongs to this history.

// HandedOut returns a sequence beyond which no source or mirror can have got a message of the stream. Earlier
// leaders may have given out everything that the stream had when this tenure began.
func (cs *Set) HandedOut(s *machine.Stream) uint64 {
	st := cs.streams[s.Incarnation()]
	if st == nil || s.Migration().Begun { // the receiver may have copied from the stream's former server
		return s.LastSeq()
	}
	return st.handedOut
}

// NoteHandedOut records that a source or mirror may have got the messages of a stream up to seq.
func (cs *Set) NoteHandedOut(s *machine.Stream, seq uint64) {
	if st := cs.streams[s.Incarnation()]; st != nil {
		st.handedOut = max(st.handedOut, min(seq, s.LastSeq()))
	}
}

// SawForeignPosition reports whether the consumer's subscriber has named a position from another history
// since the last Requested.
func (cs *Set) SawForeignPosition(m *machine.Consumer) bool {
	c := cs.byIncarnation[m.Incarnation()]
	return c != nil && c.push != nil && c.push.foreign
}

// Requested records that the consumer was created or reset at a request. Up to the sequence settled, its receiver has
// the messages or knows of their loss.
func (cs *Set) Requested(m *machine.Consumer, settled uint64) {
	c := cs.byIncarnation[m.Incarnation()]
	if c == nil || c.push == nil || c.push.flow == nil {
		return
	}
	cs.NoteHandedOut(m.Stream(), m.LastGiven())
	c.push.requested, c.push.dismissed, c.push.foreign = true, false, false
	c.push.gaps.settled = settled
	c.leaveLine() // the responses to earlier marks count the deliveries before the reset
	c.claim()
	c.schedule()
}

// claim subscribes to flow control responses once a receiver wants the consumer. A source takes that
// subscription as a sign that its consumer lives. A restored consumer may deliver to a subject that the source
// has given up, so it must not give that sign.
func (c *consumer) claim() {
	if c.set.local != nil {
		return // see listenForFlow
	}
	unclaimed := c.replaceable() && !c.push.active && !c.push.requested && !c.subscribed.flow
	c.subscribe(responseSubjects{acks: c.takesAcks(), flow: c.config().FlowControl && !unclaimed, acksInPublishes: machine.AllowsAckInPublish(c.config())})
}

// awaitsWatch reports whether the NATS server has just lost the subscriber, while the watch has yet to say so.
// The consumer is on no line then. Its deliveries would reach nobody, but count as handed out, so that a position
// from another history would pass. The wait is short, because the server never lists some subscribers.
func (c *consumer) awaitsWatch(now int64) bool {
	waits := now < c.push.unlistedUntil
	if waits {
		c.wakeAt(c.push.unlistedUntil)
	}
	return waits
}

// needsPosition reports whether a consumer that joins a line must wait for its receiver's position. A request
// to create a consumer has that position, but a request of nats-server to reset one does not.
func (c *consumer) needsPosition() bool {
	return c.machine.NextSeq() > 1 || !c.replaceable() || !c.push.requested
}

// acceptsPosition takes the header of the first response on a line. If the receiver is ahead of the consumer,
// it makes the receiver ask for the consumer again, and returns false.
func (c *consumer) acceptsPosition(header []byte, now int64) bool {
	p, given := c.push, c.machine.LastGiven()
	consumerSeq, ok := wire.ParseNumber(natsheader.Value(header, server.JSLastConsumerSeq))
	streamSeq, _ := wire.ParseNumber(natsheader.Value(header, server.JSLastStreamSeq))
	if !ok && !p.out.askedAgain { // a source responds without its position if a heartbeat reminds it of a lost mark
		p.out.askedAgain = true
		c.mark(now)
		return false
	}
	p.foreign = streamSeq > max(given, c.set.HandedOut(c.machine.Stream()))
	if p.foreign && !p.loggedForeign {
		p.loggedForeign = true
		c.set.Logger.Warn("the receiver of a consumer has a position that this stream has not reached; nothing is delivered until the receiver starts again. If it is a mirror, recreate it",
			"consumer", c.key, "position", streamSeq)
	}
	// After a reset, the receiver may have messages whose acks were lost.
	if p.foreign || consumerSeq >= c.machine.NextSeq() || (streamSeq > given && !p.requested) {
		c.dismiss()
		return false
	}
	if ok {
		p.gaps.settled = streamSeq
	}
	if ok && consumerSeq != c.machine.NextSeq()-1 {
		p.out.holdUntil = now + replaceTime
	}
	return true
}

// askForReset tells a new subscriber at once that the consumer waits for a reset. The next heartbeat may be a
// minute away.
func (c *consumer) askForReset() {
	if p := c.push; p.active && !p.askedForReset && c.machine.AwaitsReset() {
		p.askedForReset = true
		c.set.sendHeartbeat(p.subject, c, nil)
	}
}
