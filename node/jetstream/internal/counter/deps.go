package counter

import "holdfast/node/internal/frontend"

// Deps are the collaborators and settings of a Totals. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Batcher    *frontend.Batcher
	Reader     *frontend.Reader
	MaxPayload int
}

// Init prepares the Totals. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (ts *Totals) Init(deps Deps) {
	*ts = Totals{
		batcher:    deps.Batcher,
		reader:     deps.Reader,
		maxPayload: deps.MaxPayload,
	}
	ts.Reset()
}

// SetMaxPayload replaces Deps.MaxPayload.
func (ts *Totals) SetMaxPayload(bytes int) { ts.maxPayload = bytes }
