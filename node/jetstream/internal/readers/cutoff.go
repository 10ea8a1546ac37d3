package readers

import "holdfast/node/jetstream/internal/consume"

// A watcher of nats.go reports neither missed heartbeats nor its failed attempts to get another consumer. So a member
// that is cut off closes the connections of watchers. Their clients notice that, and move to another node.

// cutOffTicks is how long a member is without a leader before it does so. It covers several elections.
const cutOffTicks = 4 * ticksPerSecond

// disconnecter is a bus that can close the connections of this member's clients that subscribe to one of the subjects.
type disconnecter interface {
	DisconnectSubscribers(subjects map[string]bool)
}

// watchLeader notes a change of leader. It disconnects the watchers once each time that there is none for long.
func (rs *Service) watchLeader() {
	if leader := rs.node.Leader(); leader != rs.leader {
		rs.leader, rs.disturbed = leader, rs.Time()
	}
	if rs.leader != "" {
		rs.cutOffAt = rs.ticks + cutOffTicks
		return
	}
	bus, ok := rs.ServerBus.(disconnecter)
	if !ok || rs.ticks != rs.cutOffAt {
		return
	}
	inboxes := make(map[string]bool)
	for _, r := range rs.directory.hostedBy(rs.NodeName) {
		if r.push {
			inboxes[r.inbox] = true
		}
	}
	for _, l := range rs.lost.list { // another member has served them
		if l.push {
			inboxes[l.inbox] = true
		}
	}
	for _, s := range rs.Account.Streams() {
		for _, c := range s.Consumers() {
			if consume.IsOrderedPush(c.Config()) {
				inboxes[c.Config().DeliverSubject] = true
			}
		}
	}
	if len(inboxes) > 0 {
		rs.Logger.Warn("watchers are disconnected, so that they move to another node: this node has no leader", "account", rs.AccountName)
		bus.DisconnectSubscribers(inboxes)
	}
}
