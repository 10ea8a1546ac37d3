package member

import "holdfast/replication"

// Progress returns what this member knows of the other stores' logs. It is nil unless it leads.
func (m *Member) Progress() []replication.Progress { return m.session.replica.Progress() }
