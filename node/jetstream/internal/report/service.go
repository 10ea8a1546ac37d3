package report

import (
	"log/slog"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Service answers the monitoring requests of operators. It works on every node, not only on the leader.
type Service struct {
	machine        *machine.Machine
	node           frontend.Node
	bus            wire.Bus
	logger         *slog.Logger
	describer      *describe.Describer
	peers          func() []Peer
	self           Peer
	current        func() bool
	system         bool
	domain         string
	nodeName       string
	members        func() int
	limits         machine.Limits
	serverInfo     func() *server.ServerInfo
	inspectServer  func(read func(*server.Server), done func())
	reload         func() error
	servedAccounts []string
	titles         map[string]string
	storageConfig  server.JetStreamConfig
	maxResponse    int

	reports     []*jetStreamReport // unfinished, oldest first
	inspections int                // requests that wait for the NATS server
}

// Peer gives the reports access to the front end of one account.
type Peer struct {
	Account   *machine.Account
	Allowed   *machine.AccountLimits // nil for the system account, and for the default limits
	Describer *describe.Describer
	API       interface {
		Stats() server.JetStreamAPIStats
	}
}

// HasWork reports whether Flush has a report to continue.
func (rs *Service) HasWork() bool { return len(rs.reports) > 0 }

// peerOf returns the front end that leads an account. If there is none, it returns this Service's own,
// which knows no subscriber of the account.
func (rs *Service) peerOf(a *machine.Account) Peer {
	for _, peer := range rs.peers() {
		if peer.Account == a {
			return peer
		}
	}
	return rs.self
}
