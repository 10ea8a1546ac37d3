package report

import (
	"log/slog"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Deps are the collaborators and settings of a Service. The settings have the meaning that
// jetstream.Options gives them.
type Deps struct {
	Machine        *machine.Machine
	Node           frontend.Node
	Bus            wire.Bus // drops messages to reserved subjects
	Logger         *slog.Logger
	Describer      *describe.Describer
	Peers          func() []Peer // returns the accounts that this node leads
	Self           Peer          // the account of this front end
	Current        func() bool   // reports whether this node leads or keeps up with the leader
	System         bool          // the account is the system account
	Domain         string
	NodeName       string
	Members        func() int
	Limits         machine.Limits
	ServerInfo     func() *server.ServerInfo
	InspectServer  func(read func(*server.Server), done func())
	Reload         func() error
	ServedAccounts []string
	Titles         map[string]string
	StorageConfig  server.JetStreamConfig
	MaxResponse    int
}

// Init prepares the Service. It calls no collaborator, so components that refer to each other can be
// initialized in any order.
func (rs *Service) Init(deps Deps) {
	*rs = Service{
		machine:        deps.Machine,
		node:           deps.Node,
		bus:            deps.Bus,
		logger:         deps.Logger,
		describer:      deps.Describer,
		peers:          deps.Peers,
		self:           deps.Self,
		current:        deps.Current,
		system:         deps.System,
		domain:         deps.Domain,
		nodeName:       deps.NodeName,
		members:        deps.Members,
		limits:         deps.Limits,
		serverInfo:     deps.ServerInfo,
		inspectServer:  deps.InspectServer,
		reload:         deps.Reload,
		servedAccounts: deps.ServedAccounts,
		titles:         deps.Titles,
		storageConfig:  deps.StorageConfig,
		maxResponse:    deps.MaxResponse,
	}
}

// SetAccounts replaces Deps.ServedAccounts, Deps.Titles and Deps.Limits.
func (rs *Service) SetAccounts(served []string, titles map[string]string, limits machine.Limits) {
	rs.servedAccounts, rs.titles, rs.limits = served, titles, limits
}
