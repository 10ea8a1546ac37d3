package reserved

import "strings"

// LinkPrefix begins the server name under which a node is a leaf node of its own NATS server.
const LinkPrefix = "holdfast-own-link-"

// UplinkMarkPrefix begins the subjects to which the members of a hub subscribe to show each other their leaf connections.
// A link ignores the messages of these subscriptions.
const UplinkMarkPrefix = "$HOLDFAST.uplink."

// ServerInbox begins the reply subject of a request that one NATS server makes to the others.
const ServerInbox = "$SYS._INBOX_."

// Link reports whether the name of a leaf connection's other end is that of a node's own link.
func Link(serverName string) bool { return strings.HasPrefix(serverName, LinkPrefix) }

// SendersPrefix and a pattern form a subscription that gets no messages. It makes every member name the senders of the
// publishes on that pattern. So a change of a stream waits for the members, as it does for the stream's subjects.
const SendersPrefix = "$HOLDFAST.senders."
