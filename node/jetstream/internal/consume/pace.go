package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

const (
	// replayGap is the shortest gap between two messages that a replay reproduces.
	replayGap = int64(time.Millisecond)
	// replayLate is how far a replay may lag and still catch up. A larger lag means that no client
	// asked for a while, and the replay continues from the current time.
	replayLate = int64(100 * time.Millisecond)
)

// pace slows a consumer down, to a rate limit or to the timing with which the messages were published.
type pace struct {
	hasKeys bool // messages may be delivered long after newer ones

	// replaying says that the consumer has not yet delivered all messages that the stream had when
	// this node began to lead, or when the consumer was created.
	replaying     bool
	until         uint64 // the stream's last sequence at that time
	lastTimestamp int64  // of the message delivered last, 0 for none
	lastDue       int64  // when that message was due
	next          uint64 // sequence of the message that the consumer waits to deliver

	rate   float64 // bytes per nanosecond; 0 for no limit
	burst  float64 // upper bound of tokens
	tokens float64 // bytes that may be sent; negative if the last message was larger
	at     int64   // time of the last refill
}

// updatePace follows the configurations of the consumer and of its stream.
func (c *consumer) updatePace(now int64) {
	config := c.config()
	replay := config.ReplayPolicy == server.ReplayOriginal
	if config.RateLimit == 0 && !replay {
		c.pace = nil
		return
	}
	if c.pace == nil {
		c.pace = &pace{replaying: replay, until: c.machine.Stream().State().LastSeq}
	}
	c.pace.hasKeys = c.machine.HasKeys()
	const bitsPerByte = 8
	rate := float64(config.RateLimit) / bitsPerByte / float64(time.Second)
	burst := float64(c.set.MaxPayload)
	if burst < 0 { // max_payload: -1
		burst = server.MAX_PAYLOAD_SIZE
	}
	if size := c.machine.Stream().Config().MaxMsgSize; size > 0 {
		burst = float64(size)
	}
	p := c.pace
	p.refill(now)
	if p.rate == 0 || p.tokens > burst { // a change of the limit gives no tokens
		p.tokens = burst
	}
	p.rate, p.burst, p.at = rate, burst, now
}

// caughtUp ends a replay when there is nothing older to deliver.
func (p *pace) caughtUp(c *consumer) {
	if p == nil || !p.replaying {
		return
	}
	if state := c.machine.State(); state.NumPending == 0 || state.Delivered.Stream >= p.until {
		p.replaying = false
	}
}

// pacedMessages returns how many messages the consumer may deliver now. If that is none, it sets a
// deadline for the next message.
func (c *consumer) pacedMessages(now, timestamp int64) int {
	p := c.pace
	p.refill(now)
	count, tokens, wait := 0, p.tokens, int64(0)
	rhythm := *p
	c.machine.Upcoming(timestamp, func(u machine.Upcoming) bool {
		if count == 0 && u.Seq != p.next {
			// The wait starts when a client first asks for the message.
			if p.next = u.Seq; now-p.lastDue > replayLate {
				p.lastDue, rhythm.lastDue = now, now
			}
		}
		due := rhythm.due(u.Stamp)
		if due <= now && p.rate > 0 {
			size := min(float64(u.Size+c.replySize(count+1)), p.burst)
			if tokens < size {
				due = later(now, int64((size-tokens)/p.rate)+1)
			}
			tokens -= size
		}
		if due > now {
			wait = due
			return false
		}
		rhythm.deliver(u.Stamp, due, now)
		count++
		return count < pushWindow
	})
	if count == 0 {
		// Each run costs a log entry, so a fast consumer gets its messages in portions.
		c.wakeAt(max(wait, later(c.lastDelivered, RetryDelay), now+1))
		c.reportWaitingWorker(now)
	}
	return count
}

// due returns when the next message is due, given its timestamp.
func (p *pace) due(timestamp int64) int64 {
	if gap := timestamp - p.lastTimestamp; p.replaying && p.lastTimestamp != 0 && gap > replayGap {
		return later(p.lastDue, gap)
	}
	return p.lastDue
}

// deliver records the delivery of a message with that timestamp, which was due at "due".
func (p *pace) deliver(timestamp, due, now int64) {
	if p.hasKeys {
		timestamp = max(timestamp, p.lastTimestamp) // otherwise the replay would wait through the same gaps again
	}
	if p.lastTimestamp, p.lastDue = timestamp, due; now-due > replayLate {
		p.lastDue = now
	}
}

func (p *pace) refill(now int64) {
	if p.rate > 0 {
		p.tokens = min(p.tokens+float64(now-p.at)*p.rate, p.burst)
		p.at = now
	}
}

// sent records a message that was sent.
func (p *pace) sent(delivery *machine.Delivery, size int, now int64) {
	if p == nil {
		return
	}
	p.deliver(delivery.Stamp, min(p.due(delivery.Stamp), now), now)
	if p.rate > 0 {
		p.refill(now)
		p.tokens -= float64(size)
	}
}
