package advisory

import (
	"log/slog"
	"math/rand/v2"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of an Advisor. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Account     *machine.Account
	Machine     *machine.Machine
	Node        frontend.Node
	Bus         wire.Bus // drops messages to reserved subjects
	Trusted     wire.Bus // has no guard; only for subjects that no client chose
	Logger      *slog.Logger
	Random      *rand.Rand
	Handoff     Handoff
	Publisher   Publisher
	AccountName string // as the NATS server calls the account
	System      bool   // the account is the system account
	Domain      string
	NodeName    string
}

// Handoff is the part of [frontend.Handoff] that this package uses.
type Handoff interface {
	Role() frontend.Role
}

// Publisher is the part of the publishing component that this package uses.
type Publisher interface {
	PublishOwn(m *frontend.Message)
	Attach(m *frontend.Message)
}

// Init prepares the Advisor. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (ad *Advisor) Init(deps Deps) {
	*ad = Advisor{
		account:     deps.Account,
		machine:     deps.Machine,
		node:        deps.Node,
		bus:         deps.Bus,
		trusted:     deps.Trusted,
		logger:      deps.Logger,
		random:      deps.Random,
		handoff:     deps.Handoff,
		publisher:   deps.Publisher,
		accountName: deps.AccountName,
		system:      deps.System,
		domain:      deps.Domain,
		nodeName:    deps.NodeName,
		audits:      make(map[uint64][]byte),
	}
}
