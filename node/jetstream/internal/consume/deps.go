package consume

import (
	"log/slog"
	"math/rand/v2"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/respond"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of a Set. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Account       *machine.Account
	Machine       *machine.Machine
	Node          frontend.Node
	Bus           wire.Bus // drops messages to reserved subjects
	ServerBus     wire.Bus // as the node supplied it, with its optional methods
	Subscriptions *wire.Subscriptions
	Logger        *slog.Logger
	Random        *rand.Rand
	Batcher       *frontend.Batcher
	Admission     frontend.Admission
	Barriers      *frontend.Barriers
	Reader        *frontend.Reader
	Responder     *respond.Responder
	Advisor       *advisory.Advisor
	Publisher     Publisher
	Sources       Sources
	API           API
	Scope         string // see wire.Scope
	ScopedReplies bool
	Members       func() int
	MaxPayload    int
	MaxOutbound   int
}

// Publisher is the part of the publishing component that this package uses.
type Publisher interface {
	LastBatchFor(s *machine.Stream) uint64
	Subscribes(subject string) bool
}

// Sources is the part of the component for sources and mirrors that this package uses.
type Sources interface {
	Listens(subject string) bool
}

// API is the part of the API component that this package uses.
type API interface {
	DeferPull(r request.Request) bool
}

// Init prepares the Set. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (cs *Set) Init(deps Deps) {
	*cs = Set{
		account:       deps.Account,
		machine:       deps.Machine,
		node:          deps.Node,
		bus:           deps.Bus,
		serverBus:     deps.ServerBus,
		subscriptions: deps.Subscriptions,
		logger:        deps.Logger,
		random:        deps.Random,
		batcher:       deps.Batcher,
		admission:     deps.Admission,
		barriers:      deps.Barriers,
		reader:        deps.Reader,
		responder:     deps.Responder,
		advisor:       deps.Advisor,
		publisher:     deps.Publisher,
		sources:       deps.Sources,
		api:           deps.API,
		scope:         deps.Scope,
		scopedReplies: deps.ScopedReplies,
		members:       deps.Members,
		maxPayload:    deps.MaxPayload,
		maxOutbound:   deps.MaxOutbound,
	}
	cs.onInterest = cs.interestChanged
	cs.Reset()
}
