package natsembed

import (
	"cmp"
	"iter"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/nats/natsprivate"
)

// Clients yields the open connections of NATS clients, and then the last closed ones of clients and devices. It leaves out the node's
// own clients and links. Each has the name of its account, but a failed login may have none. An open one has only the fields of
// natsprivate.DescribeClients.
func (s *Server) Clients() iter.Seq[server.ConnInfo] {
	return func(yield func(server.ConnInfo) bool) {
		take := func(c server.ConnInfo) bool {
			s.links.throttle.correctCounts(&c)
			if c.Reason != server.AuthenticationViolation.String() {
				c.Account = cmp.Or(c.Account, server.DEFAULT_GLOBAL_ACCOUNT)
			}
			return yield(c)
		}
		for c := range natsprivate.DescribeClients(s.nats) {
			if !take(c) {
				return
			}
		}
		closed, err := s.nats.Connz(&server.ConnzOptions{State: server.ConnClosed, Limit: math.MaxInt32, Username: true})
		if err != nil { // it fails only for bad options
			return
		}
		for _, c := range closed.Conns {
			if c.Kind == "Client" && c.IP != "" && !take(*c) {
				return
			}
		}
	}
}

// AccountNames returns the accounts of the configuration, and the default one.
func (s *Server) AccountNames() []string {
	names := []string{server.DEFAULT_GLOBAL_ACCOUNT}
	for _, a := range natsprivate.CurrentOptions(s.nats).Accounts {
		names = append(names, a.GetName())
	}
	return names
}

// SubscriptionsOf returns the subjects of a connected client, in ascending order.
func (s *Server) SubscriptionsOf(id uint64) []string {
	report, err := s.nats.Connz(&server.ConnzOptions{CID: id, Subscriptions: true})
	if err != nil || len(report.Conns) == 0 {
		return nil
	}
	slices.Sort(report.Conns[0].Subs)
	return report.Conns[0].Subs
}

// DisconnectClient closes a connection, and reports whether it was open.
func (s *Server) DisconnectClient(id uint64) bool { return s.nats.DisconnectClientByID(id) == nil }

// MQTTUsage returns the addresses of the MQTT listeners, and the number of connected devices.
func (s *Server) MQTTUsage() (addresses []string, devices int) { return s.links.devices.Usage() }
