// Package frame lists the kinds of frames that members exchange, and gives components a way to
// send them. The component that handles a kind also defines its body.
package frame

// The kinds of frames. The numbers are part of the wire format.
const (
	Membership   byte = 16 // a message of package mesh
	Raft         byte = 17 // a message of package replication
	Snapshot     byte = 18 // a step of a snapshot transfer; package transfer
	Forward      byte = 19 // client messages for the leader, and its responses; package forward
	Clock        byte = 20 // the sender's clocks; package logclock
	ReadRequest  byte = 21 // a follower's request for a read index; package readindex
	ReadResponse byte = 22 // the leader's response to it
	Space        byte = 23 // the sender's free space; package space
	Pulls        byte = 25 // the requests that wait at a leader; package recall
	Accounts     byte = 26 // the accounts that the sender serves; package reach
	Handoff      byte = 27 // the sender is stopping; package handoff
	_            byte = 28 // releases up to 0.6 have used it
	Digests      byte = 29 // digests of the sender's state; package digest
	Memory       byte = 30 // memory budgets; package memory
	Level        byte = 31 // a request to finalize an upgrade; package level
	Fitness      byte = 32 // how well the sender would lead; package fitness
	Repair       byte = 33 // the bytes of a corrupt entry, or an order about losses; package repair
	Position     byte = 35 // how much of the committed log the sender stores; package retention
	Definitions  byte = 40 // the definitions in the members' files; package declare
	Reassign     byte = 44 // an order to move streams to another account; package reassign; only at level 5
	Counterpart  byte = 45 // from a front end to the one with its name; package frontends; only at level 5
	Erase        byte = 46 // empty; a backup waits for the leader's compaction; package erasure; only at level 12
)

// Transport is the part of member.Environment that carries frames.
type Transport interface {
	// Send queues a frame, whose body is followed by rest. It keeps both. It returns false if
	// the link is down or full.
	Send(to string, kind byte, body []byte, rest ...[]byte) bool
	// Arriving returns a number that grows while a frame of this kind is partly received, and 0
	// at other times.
	Arriving(from string, kind byte) int64
}

// Peers names the members of the cluster and sends frames to them.
type Peers struct {
	Transport
	Self string
	// Members change while the node runs. They include Self, unless it is joining or has left.
	Members []string
	Guests  []string // are linked with this node, but are not members yet or not any more
}

// Broadcast sends a frame to all other members, and to the guests.
func (p *Peers) Broadcast(kind byte, body []byte) {
	for _, name := range p.Members {
		if name != p.Self {
			p.Send(name, kind, body)
		}
	}
	for _, name := range p.Guests {
		p.Send(name, kind, body)
	}
}
