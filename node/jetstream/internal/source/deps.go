package source

import (
	"log/slog"
	"math/rand/v2"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of a Set. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Account     *machine.Account
	Node        frontend.Node
	Bus         wire.Bus // drops messages to reserved subjects
	Trusted     wire.Bus // has no guard; only for subjects that no client chose
	Logger      *slog.Logger
	Random      *rand.Rand
	Batcher     *frontend.Batcher
	Admission   frontend.Admission
	Handoff     Handoff
	Reader      *frontend.Reader
	Counters    *counter.Totals
	Publisher   Publisher
	Consumers   Consumers
	Route       func(*frontend.Message) // takes a message as if it came from the bus
	AccountName string                  // as the NATS server calls the account
	Domain      string
	Limits      machine.Limits
}

// Handoff is the part of [frontend.Handoff] that this package uses.
type Handoff interface {
	Role() frontend.Role
}

// Publisher is the part of the publishing component that this package uses.
type Publisher interface {
	CopySchedule(o machine.Origin, subject, header []byte) machine.Origin
	NoteWrite(s *machine.Stream)
	StoredSubject(s *machine.Stream, subject []byte) []byte
}

// Consumers is the part of the consuming component that this package uses.
type Consumers interface {
	RecheckInterest(subject string)
}

// Init prepares the Set. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (fs *Set) Init(deps Deps) {
	*fs = Set{
		account:     deps.Account,
		node:        deps.Node,
		bus:         deps.Bus,
		trusted:     deps.Trusted,
		logger:      deps.Logger,
		random:      deps.Random,
		batcher:     deps.Batcher,
		admission:   deps.Admission,
		handoff:     deps.Handoff,
		reader:      deps.Reader,
		counters:    deps.Counters,
		publisher:   deps.Publisher,
		consumers:   deps.Consumers,
		route:       deps.Route,
		accountName: deps.AccountName,
		domain:      deps.Domain,
		limits:      deps.Limits,
	}
}

// SetLimits replaces Deps.Limits.
func (fs *Set) SetLimits(limits machine.Limits) { fs.limits = limits }
