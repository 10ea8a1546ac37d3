package member

import (
	"maps"
	"slices"

	"holdfast/mesh"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
)

// Relist takes the names that this node's file has after a reload. They lack this member if it is to
// leave. The members follow through the log, once enough files agree (rule P11).
func (m *Member) Relist(names []string) {
	m.options.Members = names
	m.session.replica.Relist(names)
}

// MarkLeaving replaces Options.Leaving after a reload. It comes before Relist.
func (m *Member) MarkLeaving(names []string) {
	m.options.Leaving = names
	m.session.replica.MarkLeaving(names)
}

// Listening reports whether this blank member still waits for former members before it founds a cluster.
func (m *Member) Listening() bool { return m.session.replica.Listening() }

// WasRemoved reports whether the other members have removed this member from the cluster.
func (m *Member) WasRemoved() bool { return m.session.replica.Removed() }

// follows reports whether a leader of that lineage may serve this member's clients.
func (m *Member) follows(lineage protocol.Lineage) bool { return m.session.replica.Follows(lineage) }

// awaitNetwork keeps a blank store from founding a cluster while its network is down (rule P10).
func (m *Member) awaitNetwork() {
	if o := &m.options; m.session.identity.Lineage.Blank() && m.ticks < offlineTicks && o.Reachable != nil && !o.Reachable() {
		m.session.replica.Offline()
	}
}

// SetRoutes adds to Options.Routes.
func (m *Member) SetRoutes(addresses map[string]string) { maps.Copy(m.options.Routes, addresses) }

// Members returns the names of the members according to this store's log, sorted. The caller must
// not change them.
func (m *Member) Members() []string { return m.peers.Members }

func (m *Member) membersChanged(s *session) bool {
	return !slices.Equal(s.replica.Members(), m.peers.Members) || !slices.Equal(s.replica.Contacts(), m.contacts) ||
		!slices.Equal(s.replica.Visitors(), m.visitors)
}

// followMembers passes a change of the members or of the contacts to all that depend on them.
func (m *Member) followMembers(s *session) {
	if !m.membersChanged(s) {
		return
	}
	// The visitors come first. A visitor that becomes a contact then gets a new link, which all
	// components hear of.
	if m.visitors = s.replica.Visitors(); m.options.Visitors != nil {
		m.options.Visitors(m.visitors)
	}
	members, contacts := s.replica.Members(), s.replica.Contacts()
	m.peers.Members, m.contacts = members, contacts
	m.peers.Guests = slices.DeleteFunc(slices.Clone(contacts), func(name string) bool { return slices.Contains(members, name) })
	m.memory.SetMembers(members)
	if m.options.Contacts != nil {
		m.options.Contacts(contacts)
	}
}

// isVisitor reports whether a process belongs to another lineage, and is linked only to hear this
// member's status (rule P10).
func (m *Member) isVisitor(name string) bool { return slices.Contains(m.visitors, name) }

// visitorLinked reports a visitor's link to the replica alone. No other component may act on it,
// because the visitor is no part of this cluster.
func (s *session) visitorLinked(name string, hello []byte) {
	if status, err := mesh.DecodeStatus(hello); err == nil && s.Running() {
		s.logger.Info("a node of another lineage connected", "member", name, "store", status.Store, "lineage", status.Lineage)
		s.replica.Linked(name, status)
	}
}

// leaveLead hands the leadership over if the agreed member list lacks this member. It asks another
// voter each second, because any of them may be unable to take over.
func (s *session) leaveLead() {
	if !s.ticks.Every(tick.PerSecond) || s.handoff.Active() {
		return
	}
	heirs := s.replica.Heirs()
	if len(heirs) == 0 {
		return
	}
	heir := heirs[s.ticks.Now()/tick.PerSecond%uint64(len(heirs))]
	s.logger.Info("this leader is not in the new member list; transferring leadership", "to", heir)
	if s.tenure.Serving {
		s.handoff.StepDown(heir)
	} else if err := s.replica.Transfer(func(name string) bool { return name == heir }); err != nil {
		s.logger.Info("no member to transfer leadership to", "error", err)
	}
}
