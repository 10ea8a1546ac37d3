package member

// Resign hands the leadership to a member that suits, stores new entries and has a route to this
// member's NATS server. It does nothing if there is no such member, or if it was tried in the last ten
// seconds. cause is for the log.
//
// Deprecated: The member decides on its handoffs itself, and may undo this one. Use Options.Uplinks and
// Options.AvoidLeading.
func (m *Member) Resign(cause string, suits func(name string) bool) {
	s := m.session
	s.handoff.Resign(cause, func(name string) bool { return suits(name) && s.replica.Stores(name) && s.routes.Problem(name) == "" })
}
