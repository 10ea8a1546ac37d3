package stan

import "slices"

// HasDeadline implements frontend.Timed for redeliveries and for probes of a client ID's holder.
func (s *Server) HasDeadline(by int64) bool {
	if s.leader == nil {
		return false
	}
	return len(s.clients.probes) > 0 ||
		slices.ContainsFunc(s.dispatcher.timed, func(state *deliveryState) bool { return state.due != 0 && state.due <= by })
}
