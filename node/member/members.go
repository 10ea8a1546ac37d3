package member

import (
	"maps"
	"slices"

	"holdfast/node/member/internal/tick"
)

// Relist takes the names that this node's file has after a reload. They lack this member if it is to
// leave. The members follow through the log, once enough files agree (rule P11).
func (m *Member) Relist(names []string) {
	m.options.Members = names
	m.session.replica.Relist(names)
}

// SetRoutes adds to Options.Routes.
func (m *Member) SetRoutes(addresses map[string]string) { maps.Copy(m.options.Routes, addresses) }

// Members returns the names of the members according to this store's log, sorted. The caller must
// not change them.
func (m *Member) Members() []string { return m.peers.Members }

func (m *Member) membersChanged(s *session) bool {
	return !slices.Equal(s.replica.Members(), m.peers.Members) || !slices.Equal(s.replica.Contacts(), m.contacts)
}

// followMembers passes a change of the members or of the contacts to all that depend on them.
func (m *Member) followMembers(s *session) {
	if !m.membersChanged(s) {
		return
	}
	members, contacts := s.replica.Members(), s.replica.Contacts()
	m.peers.Members, m.contacts = members, contacts
	m.peers.Guests = slices.DeleteFunc(slices.Clone(contacts), func(name string) bool { return slices.Contains(members, name) })
	m.memory.SetMembers(members)
	if m.options.Contacts != nil {
		m.options.Contacts(contacts)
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
