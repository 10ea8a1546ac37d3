package natsembed

import (
	"time"

	"holdfast/node/bus"
)

const (
	// entryOverlap is how long a former leader stays an entry, so that a hub always knows one.
	entryOverlap = 500 * time.Millisecond
	// takeoverTime is how long a new leader is the preferred entry. By then the mesh has noticed a
	// host that has vanished, and the routes have not.
	takeoverTime = 3 * time.Second
	// staleUplinkTime is how long a hub with default pings keeps the uplink of a vanished host.
	staleUplinkTime = 6 * time.Minute
)

// entryChoice makes the leader the only member through which a hub's messages enter the cluster,
// so that they keep their order.
type entryChoice struct {
	role             bus.Entry
	leader, previous string
	changed          time.Time // when leader became known
	vanished         bool      // the previous leader's host is silent, and has not closed its connections
}

// update returns the role of the member self. leader is "" while there is none. connected and
// routed report whether the mesh and the NATS server have a connection to another member.
func (e *entryChoice) update(now time.Time, self, leader string, connected, routed func(string) bool) bus.Entry {
	if leader == "" {
		return e.role
	}
	if leader != e.leader {
		*e = entryChoice{role: e.role, leader: leader, previous: e.leader, changed: now}
	}
	since := now.Sub(e.changed)
	switch {
	case leader != self && (e.role == bus.NoEntry || since >= entryOverlap):
		e.role = bus.NoEntry
	case leader != self || e.previous == "":
		e.role = bus.NormalEntry
	case since < takeoverTime:
		e.role, e.vanished = bus.PreferredEntry, !connected(e.previous) && routed(e.previous)
	case !e.vanished || since >= staleUplinkTime || connected(e.previous):
		e.role, e.vanished = bus.NormalEntry, false
	}
	return e.role
}

// FollowLeader chooses this member's role towards hubs and gateways. The event loop calls it at
// every tick. leader is "" while there is none, and connected reports whether the mesh has a link
// to a member.
func (ls *Links) FollowLeader(self, leader string, connected func(member string) bool) {
	if !ls.oneEntry || len(ls.list) == 0 {
		return
	}
	routed := func(member string) bool { return len(ls.list[0].Unrouted(member)) == 0 }
	role := ls.entry.update(time.Now(), self, leader, connected, routed)
	for _, link := range ls.list {
		link.SetEntry(role)
	}
}
