package consume

import (
	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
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
		last = unreachedSeq
	}
	cs.sendSequences(to, last, c.machine.LastSeen(), c.withheldSeq(), stalled)
}

// unreachedSeq is a consumer sequence that no receiver has counted to, so it asks for a consumer again at once.
const unreachedSeq = 1 << 59

func (cs *Set) sendSequences(to []byte, consumerSeq, streamSeq, withheldSeq uint64, stalled []byte) {
	b := append(cs.scratch[:0], wire.StatusHeartbeat...)
	b = wire.AppendNumberLine(b, server.JSLastConsumerSeq, consumerSeq)
	b = wire.AppendNumberLine(b, server.JSLastStreamSeq, streamSeq)
	if withheldSeq > 0 {
		b = wire.AppendNumberLine(b, wire.Withheld, withheldSeq)
	}
	if len(stalled) > 0 {
		b = wire.AppendLine(b, server.JSConsumerStalled, stalled)
	}
	cs.scratch = append(b, wire.CRLF...)
	cs.Bus.Publish(to, nil, cs.scratch, nil)
}

// vouchBefore sends wire.Unguarded to a copy, ahead of the first message of this tenure that may have a sender or a time.
// The response to the copy's request has that too, but the level may have risen since then.
func (c *consumer) vouchBefore(header []byte) {
	if c.push.vouched || !c.feedsCopy() || !c.set.Machine.GuardsSenders() || !natsheader.HasOrigin(header) {
		return
	}
	c.push.vouched = true
	status := wire.AppendUnguarded([]byte(wire.StatusHeartbeat), c.machine.Stream())
	c.set.Bus.Publish(c.push.subject, nil, append(status, wire.CRLF...), nil)
}

// resetHeartbeats is more heartbeats than a source or a mirror needs to reset its consumer.
const resetHeartbeats = 10

// warnOfMissingReset follows each heartbeat. It logs once that the subscriber does not reset the consumer
// after a founding. Only sources and mirrors know that they have to.
func (c *consumer) warnOfMissingReset() {
	if !c.machine.AwaitsReset() || c.machine.Direct() {
		return
	}
	if c.push.unheeded++; c.push.unheeded == resetHeartbeats {
		c.set.Logger.Warn("consumer delivers nothing until it is reset, because the cluster was restored or founded again; unless it feeds a source or a mirror, send an empty request to this subject",
			"consumer", c.key, "subject", wire.APIPrefix+"CONSUMER.RESET."+c.key)
	}
}
