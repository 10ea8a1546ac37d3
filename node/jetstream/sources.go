package jetstream

import "holdfast/node/internal/frontend"

// Sources appends the state of each source and mirror of the account to a list. Only a leader has any.
func (d *Door) Sources(list []frontend.Source) []frontend.Source { return d.sources.States(list) }
