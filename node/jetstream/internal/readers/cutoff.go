package readers

import (
	"cmp"

	"holdfast/node/jetstream/internal/consume"
)

// A watcher of nats.go reports neither missed heartbeats nor its failed attempts to get another consumer. So a member
// that is cut off closes the connections of watchers. Their clients notice that, and move to another node.

const (
	// cutOffTicks is how long a member is without a leader before it does so. It covers several elections.
	cutOffTicks = 4 * ticksPerSecond
	// cutOffPeriod is the longest pause before it does so again. A client may come back, and perhaps no node is better.
	cutOffPeriod = 8 * cutOffTicks
)

// disconnecter is a bus that can close the connections of this member's clients that subscribe to a matching subject.
type disconnecter interface {
	DisconnectSubscribers(matches func(subject string) bool)
}

// disconnectsAfter reports whether the watchers are disconnected after so many ticks without a leader. The pauses double.
func disconnectsAfter(ticks uint64) bool {
	return ticks == cutOffTicks || ticks == 3*cutOffTicks || ticks%cutOffPeriod == 7*cutOffTicks
}

// watchLeader notes a change of leader, and disconnects the watchers while there is none for long.
func (rs *Service) watchLeader() {
	rs.noteLeader()
	if rs.leader != "" {
		rs.leaderless = 0
		return
	}
	rs.leaderless++
	bus, ok := rs.ServerBus.(disconnecter)
	if !ok || !disconnectsAfter(rs.leaderless) {
		return
	}
	// A client that has tried to replace its consumer listens to another of its inboxes.
	owner := func(inbox string) string { return cmp.Or(clientOf(inbox), inbox) }
	owners := make(map[string]bool)
	for _, r := range rs.directory.hostedBy(rs.NodeName) {
		if r.push {
			owners[owner(r.inbox)] = true
		}
	}
	for _, l := range rs.lost.list { // another member has served them
		if l.push {
			owners[owner(l.inbox)] = true
		}
	}
	if !rs.lost.restored { // this member has had no leader since its start
		for _, r := range rs.keptWatchers() {
			owners[owner(r.inbox)] = true
		}
	}
	for _, s := range rs.Account.Streams() {
		for _, c := range s.Consumers() {
			if consume.IsOrderedPush(c.Config()) {
				owners[owner(c.Config().DeliverSubject)] = true
			}
		}
	}
	if len(owners) > 0 {
		rs.Logger.Warn("watchers are disconnected, so that they move to another node: this node has no leader", "account", rs.AccountName)
		bus.DisconnectSubscribers(func(subject string) bool { return owners[owner(subject)] })
	}
}
