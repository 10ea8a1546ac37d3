package api

import (
	"log/slog"
	"math/rand/v2"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/describe"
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
	Logger      *slog.Logger
	Random      *rand.Rand
	Batcher     *frontend.Batcher
	Admission   frontend.Admission
	Handoff     Handoff
	Barriers    *frontend.Barriers
	Reader      *frontend.Reader
	Responder   *respond.Responder
	Advisor     *advisory.Advisor
	Decoder     request.Decoder
	Describer   *describe.Describer
	Publisher   Publisher
	Consumers   Consumers
	Sources     Sources
	Backups     Backups
	Migrations  Migrations
	IsLeading   func(*machine.Account) bool // reports whether a front end of this node leads the account
	AccountName string                      // as the NATS server calls the account
	System      bool                        // the account is the system account
	Domain      string
	NodeName    string
	Limits      machine.Limits
	Allowed     *machine.AccountLimits // nil for machine.DefaultLimits
	MaxResponse int
}

// Handoff is the part of [frontend.Handoff] that this package uses.
type Handoff interface {
	Hold(m frontend.Message)
	HoldAccepted(m frontend.Message)
	Role() frontend.Role
}

// Publisher is the part of the publishing component that this package uses.
type Publisher interface {
	LastBatchFor(s *machine.Stream) uint64
}

// Consumers is the part of the consuming component that this package uses.
type Consumers interface {
	Offer(s *machine.Stream)
	ResumePull(r *request.Request)
	Schedule(m *machine.Consumer) bool
	Unpin(m *machine.Consumer, group string)
}

// Sources is the part of the component for sources and mirrors that this package uses.
type Sources interface {
	KeepForFetchers(s *machine.Stream, changed *server.StreamConfig) *server.ApiError
}

// Backups is the part of the backup component that this package uses.
type Backups interface {
	StartBackup(r *request.Request) any
	StartRestore(r *request.Request) any
}

// Init prepares the Service. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (a *Service) Init(deps Deps) {
	*a = Service{
		account:     deps.Account,
		machine:     deps.Machine,
		node:        deps.Node,
		bus:         deps.Bus,
		logger:      deps.Logger,
		random:      deps.Random,
		batcher:     deps.Batcher,
		outcomes:    outcomes{deps.Node, deps.Decoder, deps.Describer, deps.Consumers},
		requests:    deps.Batcher.Requests(),
		admission:   deps.Admission,
		handoff:     deps.Handoff,
		barriers:    deps.Barriers,
		reader:      deps.Reader,
		responder:   deps.Responder,
		advisor:     deps.Advisor,
		decoder:     deps.Decoder,
		describer:   deps.Describer,
		publisher:   deps.Publisher,
		consumers:   deps.Consumers,
		sources:     deps.Sources,
		backups:     deps.Backups,
		migrations:  deps.Migrations,
		isLeading:   deps.IsLeading,
		accountName: deps.AccountName,
		system:      deps.System,
		domain:      deps.Domain,
		nodeName:    deps.NodeName,
		limits:      deps.Limits,
		allowed:     deps.Allowed,
		maxResponse: deps.MaxResponse,
	}
	a.Reset()
}
