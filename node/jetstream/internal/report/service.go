package report

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/describe"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/machine"
)

// Service answers the monitoring requests of operators. It works on every node, not only on the leader.
type Service struct {
	*env.Env
	host Host

	reports     []*jetStreamReport // unfinished, oldest first
	inspections int                // requests that wait for the NATS server
}

// Host gives the reports access to the other front ends and to the NATS server. The last four fields
// have the meaning that jetstream.Options gives them.
type Host struct {
	Self  Peer          // the account of this front end
	Peers func() []Peer // returns the accounts that this node leads
	// DescriberOf returns the Describer that knows the readers of an account, in any role.
	DescriberOf func(*machine.Account) *describe.Describer
	Current     func() bool // reports whether this node leads or keeps up with the leader
	Server      func() *server.ServerInfo
	Inspect     func(read func(*server.Server), done func())
	Reload      func() error
	Storage     server.JetStreamConfig
}

// Init prepares the Service. It calls no other component.
func (rs *Service) Init(e *env.Env, host Host) { *rs = Service{Env: e, host: host} }

// SetStorage replaces Host.Storage.
func (rs *Service) SetStorage(storage server.JetStreamConfig) { rs.host.Storage = storage }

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
	for _, peer := range rs.host.Peers() {
		if peer.Account == a {
			return peer
		}
	}
	return rs.host.Self
}
