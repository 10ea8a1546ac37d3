package backup

import (
	"log/slog"
	"math/rand/v2"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/request"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of a Service. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Account       *machine.Account
	Machine       *machine.Machine
	Node          frontend.Node
	Bus           wire.Bus // drops messages to reserved subjects
	Subscriptions *wire.Subscriptions
	Logger        *slog.Logger
	Random        *rand.Rand
	Batcher       *frontend.Batcher
	Admission     frontend.Admission
	Reader        *frontend.Reader
	Advisor       *advisory.Advisor
	Decoder       request.Decoder
	Describer     *describe.Describer
	Publisher     Publisher
	API           API
	AccountName   string // as the NATS server calls the account
	Domain        string
	Limits        machine.Limits
	MaxPayload    int
	MaxOutbound   int
}

// Publisher is the part of the publishing component that this package uses.
type Publisher interface {
	CopySchedule(o machine.Origin, subject, header []byte) machine.Origin
}

// API is the part of the API component that this package uses.
type API interface {
	Respond(subject string, reply []byte, response any)
}

// Init prepares the Service. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (bs *Service) Init(deps Deps) {
	*bs = Service{
		account:       deps.Account,
		machine:       deps.Machine,
		node:          deps.Node,
		bus:           deps.Bus,
		subscriptions: deps.Subscriptions,
		logger:        deps.Logger,
		random:        deps.Random,
		batcher:       deps.Batcher,
		admission:     deps.Admission,
		reader:        deps.Reader,
		advisor:       deps.Advisor,
		decoder:       deps.Decoder,
		describer:     deps.Describer,
		publisher:     deps.Publisher,
		api:           deps.API,
		accountName:   deps.AccountName,
		domain:        deps.Domain,
		limits:        deps.Limits,
		maxPayload:    deps.MaxPayload,
		maxOutbound:   deps.MaxOutbound,
	}
}

// SetLimits replaces Deps.Limits and Deps.MaxPayload.
func (bs *Service) SetLimits(limits machine.Limits, maxPayload int) {
	bs.limits, bs.maxPayload = limits, maxPayload
}
