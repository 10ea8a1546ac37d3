package bus

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/natsprivate"
)

// Dial makes a running server dial all connections of a link that is not among its options. It returns
// at once, and takes the place of Attach together with Await. Close makes the server stop dialling.
func (l *Link) Dial(host *server.Server) error {
	if err := l.bind(host); err != nil {
		return err
	}
	for _, c := range l.all() {
		c.dial()
	}
	return nil
}

func (l *Link) dial() {
	l.dialled.Store(true)
	natsprivate.Dial(l.host, []*server.RemoteLeafOpts{l.Remote()})
}

// Await waits until the link is attached and its self-test has passed.
func (l *Link) Await(timeout time.Duration) error { return awaitAll(l.all(), timeout) }

func awaitAll(connections []*Link, timeout time.Duration) error {
	for _, c := range connections {
		if err := c.awaitConnection(timeout); err != nil {
			return err
		}
	}
	return nil
}

// all returns the link and its connections for local subscriptions.
func (l *Link) all() []*Link {
	l.locals.mu.Lock()
	defer l.locals.mu.Unlock()
	return append([]*Link{l}, l.locals.connections...)
}

// FollowImports makes the link's subscriptions follow the stream imports of their accounts, after these
// have changed. The server does that only for the subscriptions of clients.
func (l *Link) FollowImports() {
	for _, c := range l.all() {
		c.mu.Lock()
		connection := c.serverSide
		c.mu.Unlock()
		if connection != nil {
			natsprivate.FollowImports(connection, c.options.Account)
		}
	}
}

// FollowMappings reads the mappings of the link's account again, after they have changed.
func (l *Link) FollowMappings() error {
	found, err := readAliases(l.account)
	if err == nil {
		l.out.aliases.Store(&found)
	}
	return err
}

// registrationSlack exceeds any number of leaf connections.
const registrationSlack = 1 << 24

// liftLeafLimit keeps the account's limit of leaf connections from refusing the link while the server
// registers it. Others may have taken its place while its node was down.
func (l *Link) liftLeafLimit() (restore func()) {
	select {
	case <-l.attached:
	default:
		return func() {}
	}
	natsprivate.AllowLeafs(l.account, registrationSlack)
	return func() { natsprivate.AllowLeafs(l.account, -registrationSlack) }
}
