package consume

import (
	"cmp"
	"fmt"
	"time"

	"holdfast/internal/sites/line"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// The other end closes a leaf connection for a message beyond its max_payload. A consumer therefore stops
// before such a message. Some limits are not announced, such as that of an account, and a line may be too slow
// for a message. So a consumer also pauses before a large message that has failed to cross several times.

const (
	// After maxFailures attempts, the pause starts at firstPause and doubles up to maxDoublings times.
	maxFailures  = 3
	firstPause   = int64(time.Minute)
	maxDoublings = 4
)

// crossing is a message that was sent across a line.
type crossing struct {
	seq         uint64
	size        int
	end, sentAt int64 // end is the sender's count of bytes after it
}

// failure is the message of a stream that has last failed to cross a line. It outlives the consumer.
type failure struct {
	seq     uint64
	count   int
	retryAt int64
}

// maxPayload returns the largest header and payload that can reach the source.
func (o *outbound) maxPayload() int {
	return min(o.peer.MaxSend, cmp.Or(o.terms.MaxPayload, o.peer.MaxSend))
}

// obstacle says why a message cannot cross the consumer's line, or returns "".
func (c *consumer) obstacle(u machine.Upcoming, now int64) string {
	out := c.push.out
	if f := c.stream.failures[out.peer.Name]; f.seq == u.Seq && f.retryAt > now {
		return fmt.Sprintf("message %d of %d bytes has failed to cross %d times, and is tried again later: check the line and max_payload at the other end, or delete the message",
			u.Seq, u.Size, f.count)
	}
	if u.Size <= out.maxPayload() {
		return ""
	}
	if peer, ok := c.set.LeafPeer(c.push.listener.subject); ok {
		out.peer.MaxSend = peer.MaxSend // a reload may have raised it
	}
	if out.measured.seq != u.Seq { // u.Size includes the subject
		m, ok := c.set.Reader.Read(u.Location)
		if !ok {
			return "" // addDeliver waits for the repair
		}
		out.measured = crossing{seq: u.Seq, size: len(m.Header) + len(m.Payload)}
	}
	if size := out.measured.size; size > out.maxPayload() {
		return fmt.Sprintf("message %d has %d bytes, but the link takes at most %d: raise max_payload at both ends and restart the receiving end, or delete the message",
			u.Seq, size, out.maxPayload())
	}
	return ""
}

func (c *consumer) setBlocked(reason string) {
	out := c.push.out
	if reason != "" && reason != out.blocked {
		c.set.Logger.Warn("a stream cannot be copied across a leaf connection", "account", c.set.AccountName,
			"stream", c.machine.Stream().Name(), "to", out.peer.Name, "error", reason)
	}
	out.blocked = reason
}

// withheldSeq returns the sequence of the message that cannot cross the consumer's line, or 0.
func (c *consumer) withheldSeq() uint64 {
	out := c.out()
	if out == nil || out.blocked == "" {
		return 0
	}
	if _, exists := c.machine.Stream().Message(out.blockedSeq); !exists { // only the next delivery would notice that
		return 0
	}
	return out.blockedSeq
}

// noteFailure records the largest message that was in flight when the source went away.
func (c *consumer) noteFailure(now int64) {
	out := c.out()
	if out == nil {
		return
	}
	_, confirmed := out.Progress()
	m := out.largest
	fits := out.terms != (wire.LineTerms{}) && now-m.sentAt < int64(line.LongestCrossing) // the source has named its limit
	if m.size <= largeMessage || m.end <= confirmed || fits {
		return
	}
	f := c.stream.failures[out.peer.Name]
	if f.seq != m.seq {
		f = failure{seq: m.seq}
	}
	if f.count++; f.count >= maxFailures {
		f.retryAt = now + firstPause<<min(f.count-maxFailures, maxDoublings)
	}
	if c.stream.failures == nil {
		c.stream.failures = make(map[string]failure)
	}
	c.stream.failures[out.peer.Name] = f
}
