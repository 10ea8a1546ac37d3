package consume

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// sendPullStatus sends a status with the messages and bytes that remain of a pull request.
func (cs *Set) sendPullStatus(to []byte, status string, messages, bytes int) {
	b := append(cs.scratch[:0], status...)
	b = wire.AppendNumberLine(b, server.JSPullRequestPendingMsgs, uint64(max(messages, 0)))
	b = wire.AppendNumberLine(b, server.JSPullRequestPendingBytes, uint64(max(bytes, 0)))
	cs.scratch = append(b, wire.CRLF...)
	cs.Bus.Publish(to, nil, cs.scratch, nil)
}

// sendHeartbeat sends the consumer's last sequences to a client, so that the client can notice a
// missed message.
func (cs *Set) sendHeartbeat(to []byte, c *consumer, stalled []byte) {
	last := c.machine.NextSeq() - 1
	if c.machine.AwaitsReset() || c.push != nil && c.push.dismissed {
		last = 1 << 59 // no receiver has counted so far, so it asks for a consumer again at once
	}
	b := append(cs.scratch[:0], wire.StatusHeartbeat...)
	b = wire.AppendNumberLine(b, server.JSLastConsumerSeq, last)
	b = wire.AppendNumberLine(b, server.JSLastStreamSeq, c.machine.LastSeen())
	if len(stalled) > 0 {
		b = wire.AppendLine(b, server.JSConsumerStalled, stalled)
	}
	cs.scratch = append(b, wire.CRLF...)
	cs.Bus.Publish(to, nil, cs.scratch, nil)
}
