package handoff

import (
	"errors"

	"holdfast/node/internal/frontend"
	"holdfast/node/member/internal/frame"
)

// The body of a frame.Handoff is one of these bytes.
const (
	signalEnds   byte = 0 // old leader: everything is forwarded
	signalBegins byte = 1 // old leader: another member is to lead
	signalServes byte = 2 // new leader: forward the held messages
	signalEnded  byte = 3 // new leader: everything has arrived
	signalStops  byte = 4 // any member: it is stopping, so it cannot be the successor
)

// forwardTimeoutTicks is how long a new leader waits for the next frame of the old leader.
const forwardTimeoutTicks = 50 // 1 s

// incoming is the new leader's side of a handoff. Every member keeps it, because any may be elected.
type incoming struct {
	from  string // the member that hands off, or ""
	heard uint64 // tick at which it last forwarded, or at which this member began to serve
}

func (c *Coordinator) announce(signal byte) { c.cfg.Peers.Broadcast(frame.Handoff, []byte{signal}) }

// Receive takes the body of a frame.Handoff.
func (c *Coordinator) Receive(from string, body []byte) error {
	if len(body) != 1 || body[0] > signalStops {
		return errors.New("decode succession: malformed")
	}
	switch body[0] {
	case signalBegins:
		c.in = incoming{from: from, heard: c.cfg.Ticks.Now()}
	case signalEnds:
		if c.in.from == from {
			c.endIncoming()
		}
		c.cfg.Peers.Send(from, frame.Handoff, []byte{signalEnded})
	case signalServes:
		c.out.successor = from
	case signalEnded: // every member responds, but only the successor had to wait
		c.out.ended = c.out.ended || from == c.out.successor
	case signalStops:
		c.stopping.add(from)
	}
	return nil
}

// BeganServing is called right after the front ends have begun to lead.
func (c *Coordinator) BeganServing() {
	if c.in.from != "" {
		c.in.heard = c.cfg.Ticks.Now()
		c.cfg.Frontends.EachForwarder(frontend.Forwarder.Await)
	}
	c.announce(signalServes)
}

// Linked repeats to a newly linked member that this member serves, because the link may have been
// down when that was announced.
func (c *Coordinator) Linked(name string) {
	if c.cfg.Host.Tenure().Serving && !c.Active() {
		c.cfg.Peers.Send(name, frame.Handoff, []byte{signalServes})
	}
}

// Unlinked stops waiting for a member whose link is lost, and forgets that it was stopping.
func (c *Coordinator) Unlinked(name string) {
	c.stopping.remove(name)
	if name == c.in.from {
		c.endIncoming()
	}
}

// checkIncoming stops waiting for the old leader if a third member took over, or after a timeout.
func (c *Coordinator) checkIncoming() {
	status, _ := c.cfg.Replica.Raft()
	leader := status.Leader.Name
	switch {
	case c.in.from == "":
	case leader != "" && leader != c.cfg.Peers.Self && leader != c.in.from:
		c.in = incoming{}
	case c.cfg.Host.Tenure().Serving && c.cfg.Ticks.Since(c.in.heard) >= forwardTimeoutTicks:
		c.endIncoming()
	}
}

func (c *Coordinator) endIncoming() {
	c.in = incoming{}
	if c.cfg.Host.Tenure().Serving {
		c.cfg.Frontends.EachForwarder(frontend.Forwarder.Proceed)
	}
}
