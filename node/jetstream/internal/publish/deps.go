package publish

import (
	"log/slog"
	"time"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/respond"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of a Publisher. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Account       *machine.Account
	Machine       *machine.Machine
	Node          frontend.Node
	Bus           wire.Bus // drops messages to reserved subjects
	Subscriptions *wire.Subscriptions
	Logger        *slog.Logger
	Batcher       *frontend.Batcher
	Admission     frontend.Admission
	Handoff       Handoff
	Reader        *frontend.Reader
	Responder     *respond.Responder
	Advisor       *advisory.Advisor
	Counters      *counter.Totals
	Consumers     Consumers
	Domain        string
	LoadZone      func(name string) (*time.Location, error)
	BatchLimits   BatchLimits
}

// Handoff is the part of [frontend.Handoff] that this package uses.
type Handoff interface {
	Hold(m frontend.Message)
	Role() frontend.Role
}

// Consumers is the part of the consuming component that this package uses.
type Consumers interface {
	RecheckInterest(subject string)
}

// Init prepares the Publisher. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (p *Publisher) Init(deps Deps) {
	*p = Publisher{
		account:       deps.Account,
		machine:       deps.Machine,
		node:          deps.Node,
		bus:           deps.Bus,
		subscriptions: deps.Subscriptions,
		logger:        deps.Logger,
		batcher:       deps.Batcher,
		admission:     deps.Admission,
		handoff:       deps.Handoff,
		reader:        deps.Reader,
		responder:     deps.Responder,
		counters:      deps.Counters,
		consumers:     deps.Consumers,
		domain:        deps.Domain,
	}
	p.atomic = atomicBatches{
		machine:     deps.Machine,
		node:        deps.Node,
		bus:         deps.Bus,
		batcher:     deps.Batcher,
		admission:   deps.Admission,
		handoff:     deps.Handoff,
		advisor:     deps.Advisor,
		counters:    deps.Counters,
		publisher:   p,
		batchLimits: deps.BatchLimits,
	}
	p.fast = fastBatches{
		machine:     deps.Machine,
		node:        deps.Node,
		bus:         deps.Bus,
		batcher:     deps.Batcher,
		handoff:     deps.Handoff,
		counters:    deps.Counters,
		publisher:   p,
		batchLimits: deps.BatchLimits,
	}
	p.zones.load = deps.LoadZone
	p.Reset()
}
