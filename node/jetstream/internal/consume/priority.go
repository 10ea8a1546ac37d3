package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const (
	// lowestPriority is that of pull requests that say none: behind 0 to 9.
	lowestPriority = 10
	// overflowWindow bounds how many messages one Deliver hands out to requests
	// of which some wait for an overflow.
	overflowWindow = 256
)

// pin is which client alone gets the messages of a consumer with that policy. It
// is not replicated: under another leader another client is picked.
type pin struct {
	id      string // empty: nobody is pinned, the first who asks will be
	group   string
	since   time.Time
	expires int64 // unless the client asks again before
}

// admitPin looks at the pin that a pull request brings, and answers it when that
// is not the present one.
func (c *consumer) admitPin(r *pullRequest, reply []byte, now int64) bool {
	if c.pin.id == "" || !r.formal {
		return true
	}
	switch r.Id {
	case "":
	case c.pin.id:
		c.keepPin(now)
	default:
		c.set.responder.Status(reply, wire.StatusPinMismatch)
		return false
	}
	return true
}

// keepPin starts the time of the present pin anew.
func (c *consumer) keepPin(now int64) {
	c.pin.expires = later(now, int64(c.config().PinnedTTL))
	c.wakeAt(c.pin.expires)
}

// assignPin pins the client of a request, if nobody is pinned.
func (c *consumer) assignPin(p *pull, now int64) bool {
	if c.pin.id != "" || p.group == "" {
		return false
	}
	p.pin = wire.RandomName(c.set.random, wire.IdentifierSize)
	c.pin = pin{id: p.pin, group: p.group, since: frontend.Time(c.set.node)}
	c.keepPin(now)
	return true
}

// addPinHeader puts the pin into the header of a message that load prepared.
func (c *consumer) addPinHeader(m *machine.Message) {
	if c.config().HeadersOnly { // it is there already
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

// served reports whether the consumer's priority policy lets a request have a
// message, when pending messages wait behind it and unacked ones are unanswered
// (consumer.nextWaiting of the NATS server).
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

// nextServed returns the first pull request that may have the next message and
// whose client still listens. It drops those before it whose client does not, and
// those with a pin that is over.
func (c *consumer) nextServed(timestamp int64) *pull {
	pinned := c.config().PriorityPolicy == server.PriorityPinnedClient
	pending, unacked := c.backlog(timestamp)
	for p := c.pulls.head; p != nil; {
		following := p.next
		switch {
		case !p.listens(c.set.bus):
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

// backlog is how many messages will wait behind the next one, and how many are
// unanswered before it.
func (c *consumer) backlog(timestamp int64) (pending, unacked uint64) {
	pending, given := c.machine.Backlog()
	if due := c.machine.NextDue(); due == 0 || due > timestamp {
		pending = max(pending, 1) - 1 // it is one of them, and no redelivery
	}
	return pending, uint64(given)
}

// demand is how many messages the requests ask for that may be served now,
// before the first one with a byte limit; that one has a Deliver of its own.
// First is the request whose turn it is.
func (c *consumer) demand(first *pull, timestamp int64) int {
	switch c.config().PriorityPolicy {
	case server.PriorityPinnedClient:
		if c.pin.id == "" {
			return max(first.messages, 1) // nobody else is served once it is pinned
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

// takes reports whether messages may be handed out for a request. What it does not take
// after all is returned; where that cannot be, its client has to listen.
func (c *consumer) takes(p *pull) bool { return c.returns() || p.listens(c.set.bus) }

// overflow is demand for requests that are served only while enough messages
// wait or are unanswered, which changes with every message.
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
