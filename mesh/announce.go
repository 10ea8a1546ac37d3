package mesh

import "slices"

// announcer sends this store's status to the peers (rule P1).
type announcer struct {
	*env
	rollbacks *rollbacks
	founder   *founder
	reporter  *reporter

	announced  Status // at the last announcement
	wasLeading bool
	announceAt uint64
}

// hurry makes an announcement due.
func (an *announcer) hurry() { an.announceAt = 0 }

// due is true every RetryTicks, and at once after a change of this store's role, lineage, promise,
// configuration or list. A longer log is announced at once only while there is no leader.
func (an *announcer) due() bool {
	if an.finished {
		return false
	}
	s, a := &an.local.Status, &an.announced
	return an.now >= an.announceAt || an.local.leads() != an.wasLeading ||
		s.Promise != a.Promise || s.Lineage != a.Lineage || s.Epoch != a.Epoch || !s.Configuration.Equal(a.Configuration) ||
		!slices.Equal(s.Listed, a.Listed) || s.Counter != a.Counter && an.leader() == ""
}

// announce sends the status to every peer that has a connection.
func (an *announcer) announce(role Role) {
	an.announced, an.wasLeading, an.announceAt = an.local.Status, an.local.leads(), an.now+an.retry(1)
	for _, p := range an.members.peers {
		if p.connected || p.refuted {
			an.sendStatus(p, role)
		}
	}
}

// greet sends the status over a new connection.
func (an *announcer) greet(p *peer) { an.sendStatus(p, an.reporter.role()) }

func (an *announcer) sendStatus(p *peer, role Role) {
	an.send(p, Message{Type: TypeStatus, Role: role, Heard: an.rollbacks.remind(p), Listening: an.founder.listening(),
		Successor: an.members.successorOf(p.status.Lineage, p.name), Outsiders: an.members.awaitedOutsiders(nil)})
}
