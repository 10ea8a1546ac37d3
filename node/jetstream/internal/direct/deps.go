package direct

import (
	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/respond"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of a Service. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Account     *machine.Account
	Machine     *machine.Machine
	Node        frontend.Node
	Bus         wire.Bus // drops messages to reserved subjects
	Handoff     Handoff
	Barriers    *frontend.Barriers
	Reader      *frontend.Reader
	Responder   *respond.Responder
	Publisher   Publisher
	MaxOutbound int
}

// Handoff is the part of [frontend.Handoff] that this package uses.
type Handoff interface {
	Role() frontend.Role
}

// Publisher is the part of the publishing component that this package uses.
type Publisher interface {
	LastBatchFor(s *machine.Stream) uint64
}

// Init prepares the Service. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (ds *Service) Init(deps Deps) {
	*ds = Service{
		account:     deps.Account,
		machine:     deps.Machine,
		node:        deps.Node,
		bus:         deps.Bus,
		handoff:     deps.Handoff,
		requests:    deps.Barriers.Requests(),
		reader:      deps.Reader,
		responder:   deps.Responder,
		publisher:   deps.Publisher,
		maxOutbound: deps.MaxOutbound,
	}
	ds.reads = frontend.NewReadQueue[*request.Request](deps.Barriers)
}
