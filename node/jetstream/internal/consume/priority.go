package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const (
	// lowestPriority is the priority of pull requests that name none. It comes after 0 to 9.
	lowestPriority = 10
	// overflowWindow bounds how many messages one Deliver hands out under the overflow policy.
	overflowWindow = 256
)

// pin names the client that alone gets the messages of a consumer with the pinned-client policy. It is
// not replicated, so a new leader pins another client.
type pin struct {
	id      string // empty if no client is pinned; the first client that asks is pinned then
	group   string
	since   time.Time
	expires int64 // the pin ends at this time, unless the client asks again
}

// admitPin checks the pin of a pull request. It refuses a request whose pin is not the current one.
func (c *consumer) admitPin(r *pullRequest, reply []byte, now int64) bool {
	if c.pin.id == "" || !r.formal {
		return true
	}
	switch r.Id {
	case "":
	case c.pin.id:
		c.keepPin(now)
	default:
		c.set.SendStatus(reply, wire.StatusPinMismatch)
		return false
	}
	return true
}

// keepPin restarts the timeout of the current pin.
func (c *consumer) keepPin(now int64) {
	c.pin.expires = later(now, int64(c.config().PinnedTTL))
	c.wakeAt(c.pin.expires)
}

// assignPin pins the client of a request if no client is pinned, and reports whether it did.
func (c *consumer) assignPin(p *pull, now int64) bool {
	if c.pin.id != "" || p.group == "" {
		return false
	}
	p.pin = wire.RandomName(c.set.Random, wire.IdentifierSize)
	c.pin = pin{id: p.pin, group: p.group, since: c.set.Time()}
	c.keepPin(now)
	return true
}

// addPinHeader puts the pin into the header of a message that load prepared.
func (c *consumer) addPinHeader(m *machine.Message) {
	if c.config().HeadersOnly { // the header is in the buffer already
		c.set.header = c.set.header[:len(m.Header)-len(wire.CRLF)]
	} else {
		c.set.header = wire.AppendHeaderStart(c.set.header[:0], m.Header)
	}
	c.set.header = append(wire.AppendLine(c.set.header, server.JSPullRequestNatsPinId, c.pin.id), wire.CRLF...)
	m.Header = c.set.header
}

// runPinDue ends the pin of a client that did not ask again in time.
func (c *consumer) runPinDue(now int64) {
	if c.pin.id == "" {
		return
	}
	if now < c.pin.expires {
		c.wakeAt(c.pin.expires)
		return
	}
	c.unpin(c.pin.group, "timeout")
}

// unpin lets another client be pinned.
func (c *consumer) unpin(group, reason string) {
	c.pin = pin{}
	c.set.advisor.Unpinned(c.machine, group, reason)
	c.schedule()
}

// served reports whether the priority policy lets a request have a message (consumer.nextWaiting of
// the NATS server). pending messages wait behind that message, and unacked messages are
// unacknowledged.
func (c *consumer) served(p *pull, pending, unacked uint64) bool {
	switch c.config().PriorityPolicy {
	case server.PriorityPinnedClient:
		return p.pin == c.pin.id
	case server.PriorityOverflow:
		return p.minPending == 0 && p.minUnacked == 0 ||
			p.minPending > 0 && p.minPending <= pending+1 ||
			p.minUnacked > 0 && p.minUnacked <= unacked
	}
	return true
}

// nextServed returns the first pull request that may have the next message and whose client still
// listens. On the way it drops the requests whose client is gone or whose pin has ended.
func (c *consumer) nextServed(timestamp int64) *pull {
	pinned := c.config().PriorityPolicy == server.PriorityPinnedClient
	pending, unacked := c.backlog(timestamp)
	for p := c.pulls.head; p != nil; {
		following := p.next
		switch {
		case !p.listens(c.set.Bus):
			c.endPull(p)
		case pinned && p.pin != "" && p.pin != c.pin.id:
			c.set.sendPullStatus(p.reply, wire.StatusWrongPin, p.messages, p.bytes)
			c.endPull(p)
		case c.served(p, pending, unacked):
			return p
		}
		p = following
	}
	return nil
}

// backlog returns how many messages will wait behind the next one, and how many are unacknowledged
// before it.
func (c *consumer) backlog(timestamp int64) (pending, unacked uint64) {
	pending, given := c.machine.Backlog()
	if due := c.machine.NextDue(); due == 0 || due > timestamp {
		pending = max(pending, 1) - 1 // the next message is a pending one, not a redelivery
	}
	return pending, uint64(given)
}

// demand returns how many messages the eligible requests ask for, starting at first. It stops at a
// request with a byte limit, which gets a Deliver of its own.
func (c *consumer) demand(first *pull, timestamp int64) int {
	switch c.config().PriorityPolicy {
	case server.PriorityPinnedClient:
		if c.pin.id == "" {
			return max(first.messages, 1) // this request will be pinned, and no other is served then
		}
	case server.PriorityOverflow:
		return c.overflow(timestamp)
	}
	wanted := 0
	for p := first; p != nil && wanted < MaxDeliverMessages; p = p.next {
		if !c.served(p, 0, 0) || !c.takes(p) {
			continue
		}
		if p.bytes > 0 {
			break
		}
		wanted += min(max(p.messages, 1), MaxDeliverMessages)
	}
	return wanted
}

// takes reports whether messages may be handed out for a request. The consumer takes back messages
// that find no client. If it cannot do that, the client has to be listening.
func (c *consumer) takes(p *pull) bool { return c.returns() || p.listens(c.set.Bus) }

// overflow is demand for the overflow policy. A request is eligible only while enough messages are
// pending or unacknowledged, which changes with every message.
func (c *consumer) overflow(timestamp int64) int {
	var left []int
	for p := c.pulls.head; p != nil; p = p.next {
		messages := 0
		if c.takes(p) {
			messages = max(p.messages, 1)
		}
		left = append(left, messages)
	}
	waiting, given := c.machine.Backlog()
	unacked, again := uint64(given), c.machine.Redeliveries(timestamp)
	for count := range overflowWindow {
		pending := waiting
		if count >= again {
			pending = max(waiting, 1) - 1
		}
		at, taker := 0, c.pulls.head
		for ; taker != nil; at, taker = at+1, taker.next {
			if left[at] > 0 && c.served(taker, pending, unacked) {
				break
			}
		}
		if taker == nil || taker.bytes > 0 {
			return max(count, 1)
		}
		left[at]--
		waiting = pending
		if count >= again && c.config().AckPolicy != server.AckNone {
			unacked++
		}
	}
	return overflowWindow
}
