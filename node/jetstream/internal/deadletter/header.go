package deadletter

import (
	"bytes"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// prefix begins the names of the headers that describe a dead letter.
const prefix = "Holdfast-Dead-Letter-"

// dropped begins the lines of the original's header that the copy does not get. The machine ignores them
// in a copy, but they would steer a mirror, a restore, or a client that sends the letter back.
var dropped = []string{
	prefix, server.JSMsgId + ":", "Nats-Expected-", server.JSMsgRollup + ":", server.JSMessageTTL + ":", "Nats-Batch-",
	"Nats-Schedule", server.JSMessageIncr + ":", server.JSMessageCounterSources + ":", server.JSStreamSource + ":",
	server.JSMarkerReason + ":", server.JSRequiredApiLevel + ":", natsheader.RequestDigest + ":", wire.JobPrefix,
}

// appendHeader appends the header of the copy of a message that a consumer has given up.
func appendHeader(dst []byte, c *machine.Consumer, letter *machine.Letter, original *machine.Message) []byte {
	dst = wire.AppendHeaderStart(dst, wire.AppendWithout(nil, original.Header, dropped...))
	dst = wire.AppendLine(dst, prefix+"Stream", c.Stream().Name())
	dst = wire.AppendNumberLine(dst, prefix+"Sequence", letter.Seq)
	dst = wire.AppendLine(dst, prefix+"Subject", original.Subject)
	dst = wire.AppendLine(dst, prefix+"Time", time.Unix(0, letter.Stamp).UTC().Format(time.RFC3339Nano))
	dst = wire.AppendLine(dst, prefix+"Consumer", c.Name())
	dst = wire.AppendNumberLine(dst, prefix+"Deliveries", letter.Deliveries)
	dst = wire.AppendLine(dst, prefix+"Reason", letter.Reason)
	// keep adds a line with the value of the first of the original's headers that has one.
	keep := func(name string, from ...string) {
		for _, source := range from {
			if value := natsheader.Value(original.Header, source); value != nil {
				dst = wire.AppendLine(dst, name, value)
				return
			}
		}
	}
	if bytes.HasPrefix(natsheader.Value(original.Header, server.JSMsgId), []byte(natsheader.ResentIDPrefix)) { // not the publisher's ID
		keep(prefix+"Msg-Id", prefix+"Msg-Id")
	} else {
		keep(prefix+"Msg-Id", server.JSMsgId, prefix+"Msg-Id")
	}
	for _, field := range []string{"Stream", "Sequence", "Subject"} { // of a message that was a dead letter before
		keep(prefix+"First-"+field, prefix+"First-"+field, prefix+field)
	}
	return append(dst, wire.CRLF...)
}
