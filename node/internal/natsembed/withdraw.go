package natsembed

import (
	"errors"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/natsprivate"
)

// Withdraw takes this server's address out of those that the clients of other servers learn, or puts it
// back. A change closes the routes, which come up again within about a second.
func (r *Router) Withdraw(withdrawn bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.withdraw != withdrawn {
		r.withdraw = withdrawn
		r.changed()
	}
}

// applyWithdrawal carries out Withdraw. The caller holds the keeper's lock.
//
// A server gives its address only when a route comes up, and only a reload that changes no_advertise
// changes what it gives. The option is then cleared again, because a server that has it set no longer
// follows the addresses of the others for its own clients.
func (r *Router) applyWithdrawal(s *Server, withdraw bool) error {
	if withdraw == r.withdrawn || natsprivate.CurrentOptions(s.nats).Cluster.NoAdvertise {
		return nil
	}
	natsprivate.EditOptions(s.nats, func(opts *server.Options) { opts.Cluster.NoAdvertise = !withdraw })
	err := natsprivate.Reconfigure(s.nats, func(opts *server.Options) { opts.Cluster.NoAdvertise = withdraw })
	natsprivate.EditOptions(s.nats, func(opts *server.Options) { opts.Cluster.NoAdvertise = false })
	if err == nil {
		r.withdrawn = withdraw
		defer r.routeCut.begin(s.nats)
	}
	return errors.Join(err, configureAccounts(s.nats, s.links.keeper.plan.included))
}
