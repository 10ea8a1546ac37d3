package bus

import (
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// DisconnectSubscribers closes the connections of the account's clients at this server that subscribe to exactly one
// of the subjects. It leaves routes and leaf connections open. It keeps the map, and does not wait.
func (l *Link) DisconnectSubscribers(subjects map[string]bool) {
	if !isDone(l.attached) {
		return
	}
	host, options := l.host, server.ConnzOptions{Account: l.account.Name, Subscriptions: true, Limit: math.MaxInt32}
	go func() {
		connections, err := host.Connz(&options)
		if err != nil {
			return // the account is gone, and its clients with it
		}
		for _, c := range connections.Conns {
			if c.Kind == "Client" && slices.ContainsFunc(c.Subs, func(subject string) bool { return subjects[subject] }) {
				_ = host.DisconnectClientByID(c.Cid) // it fails only if the client has left
			}
		}
	}()
}
