package member

import "holdfast/node/internal/frontend"

// Sources returns the state of the sources and mirrors of all accounts. Only a leader has any.
func (m *Member) Sources() []frontend.Source {
	if !m.session.Running() {
		return nil
	}
	return m.session.frontends.Sources()
}
