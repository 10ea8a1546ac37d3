package respond

import "holdfast/node/jetstream/internal/wire"

// Deps are the collaborators and settings of a Responder. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Bus     wire.Bus // drops messages to reserved subjects
	Imports []string // subjects of imported services
}

// Init prepares the Responder. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (r *Responder) Init(deps Deps) {
	*r = Responder{
		bus:     deps.Bus,
		imports: deps.Imports,
	}
}

// SetImports replaces Deps.Imports.
func (r *Responder) SetImports(imports []string) { r.imports = imports }
