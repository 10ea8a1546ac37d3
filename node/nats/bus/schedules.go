package bus

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/nats/natsprivate"
	"holdfast/node/serving/rights"
)

// ownerLabel and a user's name stand among the queue groups of a schedule that the user has published.
const ownerLabel = "owner:"

// NameOwner makes the link mark a schedule, which the server is routing, with the name of its user. It is for the embedded server's
// inspector. It changes no message's path, so a schedule stays unmarked if its subject is Central at another member.
func (l *Link) NameOwner(from natsprivate.Sender, account *server.Account, subject, user string) {
	l.label(from, account, subject, ownerLabel+user+" ")
}

// label adds names, each of which ends with a space, to the queue groups of a client's message that the link gets. It reports
// whether the link gets the message.
func (l *Link) label(from natsprivate.Sender, account *server.Account, subject, names string) bool {
	// A label would take a command past the group member that names its caller.
	return !isCommand(subject) && l.labelAny(from, account, subject, []byte(names))
}

// labelAny is label for a message that needs no caller.
func (l *Link) labelAny(from natsprivate.Sender, account *server.Account, subject string, names []byte) bool {
	connection := l.callers.connection.Load()
	if connection == nil {
		return false
	}
	labelFor := func(c *Link) bool {
		target := c.target.Load()
		return target != nil && from.Label(account, subject, target, names)
	}
	if labelFor(connection) {
		return true
	}
	entry := connection.intake.entry // only it subscribes to a Central subject
	return entry != nil && entry != connection && labelFor(entry)
}

// markOwner moves the label of a schedule into its header, and returns the real queue groups.
func markOwner(m *Message, queues []byte) []byte {
	rest, name, found := cutLabel(queues, ownerLabel)
	if found {
		m.Header = rights.MarkSchedule(m.Header, name)
	}
	return rest
}
