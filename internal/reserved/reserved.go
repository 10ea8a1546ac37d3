// Package reserved tells which subjects a client must not make the server send to.
//
// No user's permissions apply to the messages that JetStream sends. A client chooses the
// subject of many of them: a reply subject, a deliver subject, a republish destination. If
// that is a subject of the API, the message is a request that the client may not be allowed
// to make, and an empty message is enough to purge a stream. The rules are those of
// nats-server 2.15.4.
//
// The package also has the server name that is reserved for a node's own links. No function allocates.
package reserved

import "bytes"

const (
	jetStreamPrefix   = "$JS."
	flowControlPrefix = "$JS.FC."
	importPrefix      = "_R_." // the reply subject of a request that passed a service import
	oldGatewayPrefix  = "$GR."

	// A reply subject that passed a gateway is _GR_.<cluster>.<server>.<the original>.
	gatewayPrefix = "_GR_."
	gatewayBytes  = len(gatewayPrefix + "123456.123456.")
)

// Command reports whether JetStream acts on a message to this subject, or clients take it for
// JetStream's own: a request to the API of any domain, an ack, a flow control response, a part
// of a backup or restore, or an advisory. The deliver subjects of sources ($JS.S.…) and of
// mirrors ($JS.M.…) are not commands.
func Command(subject []byte) bool {
	rest, ok := bytes.CutPrefix(WithoutGateway(subject), []byte(jetStreamPrefix))
	if !ok {
		return false
	}
	second, rest, _ := bytes.Cut(rest, []byte{'.'})
	switch string(second) {
	case "API", "ACK", "FC", "SNAPSHOT", "EVENT":
		return true
	}
	third, _, _ := bytes.Cut(rest, []byte{'.'})
	return string(third) == "API" // the second token names a domain
}

// Destination reports whether a consumer, a backup or a republishing stream must not send to
// this subject: it is a command, or it stands for a reply subject that cannot be seen here.
func Destination(subject []byte) bool {
	return Command(subject) || bytes.HasPrefix(subject, []byte(importPrefix)) ||
		bytes.HasPrefix(subject, []byte(gatewayPrefix)) || bytes.HasPrefix(subject, []byte(oldGatewayPrefix))
}

// Reply reports whether a request with this reply subject counts as one without: it is any
// subject below $JS.
func Reply(subject []byte) bool {
	return bytes.HasPrefix(WithoutGateway(subject), []byte(jetStreamPrefix))
}

// FlowControl reports whether this is a subject for the response to a flow control request.
// A source or mirror responds to no other.
func FlowControl(subject []byte) bool {
	return bytes.HasPrefix(WithoutGateway(subject), []byte(flowControlPrefix))
}

// WithoutGateway returns the subject that a message has after it went back through the gateways.
func WithoutGateway(subject []byte) []byte {
	for len(subject) > gatewayBytes && bytes.HasPrefix(subject, []byte(gatewayPrefix)) {
		subject = subject[gatewayBytes:]
	}
	return subject
}
