package describe

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of a Describer. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Account   *machine.Account
	Node      frontend.Node
	Consumers Consumers
	Sources   Sources
	Domain    string
	Members   func() int
}

// Consumers is the part of the consuming component that this package uses.
type Consumers interface {
	FillInfo(m *machine.Consumer, info *server.ConsumerInfo)
}

// Sources is the part of the component for sources and mirrors that this package uses.
type Sources interface {
	Describe(s *machine.Stream) (mirror *server.StreamSourceInfo, sources []*server.StreamSourceInfo)
}

// Init prepares the Describer. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (de *Describer) Init(deps Deps) {
	*de = Describer{
		account:   deps.Account,
		node:      deps.Node,
		consumers: deps.Consumers,
		sources:   deps.Sources,
		domain:    deps.Domain,
		members:   deps.Members,
	}
}
