package consume

import (
	"cmp"
	"strconv"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// delivered sends the messages that a Deliver handed out.
func (c *consumer) delivered(target *pull, guess bool, result *machine.Result) {
	if c.gone || result.Err != nil {
		return
	}
	now := c.set.Node.Now()
	c.set.burst++
	c.delivering = true // giveBack may close a batch, which must get no guess for this consumer yet
	for i := range result.Deliveries {
		if d := &result.Deliveries[i]; !c.sendOne(target, d, now) && c.canWaitFor(d) {
			c.postpone(result.Deliveries[i:], now)
			break
		}
	}
	c.delivering = false
	c.passTurn(result.Deliveries)
	c.adaptPortion(len(result.Deliveries), c.set.Node.Now()-now)
	if c.push != nil && c.push.active {
		c.confirmFlow(c.config().MaxAckPending)
	}
	if due := c.machine.NextGiveUp(); due != 0 && due < c.set.Machine.Stamp() {
		c.giveUpAt = 0 // more messages were due than one entry gives up
	}
	switch {
	case len(result.Deliveries) > 0:
		c.lastDelivered, c.lastActive, c.misses = now, now, 0
	case guess:
		c.misses++
	case !c.freesKeys:
		c.retryAt = now + RetryDelay
	}
	c.runOverdue(now)
	c.schedule()
}

// runOverdue handles a deadline that came while the consumer was delivering.
func (c *consumer) runOverdue(now int64) {
	if c.overdue {
		c.overdue = false
		c.runDue(now)
	}
}

// sendOne sends a message or gives it back. It does neither, and returns false, if the message is unreadable.
func (c *consumer) sendOne(target *pull, delivery *machine.Delivery, now int64) bool {
	if c.withheld || c.push != nil && !c.push.active {
		c.giveBack(delivery)
		return true
	}
	m, ok := c.load(delivery)
	switch {
	case !ok:
	case c.push == nil:
		c.sendToPull(target, delivery, m, now)
	default:
		c.sendToPush(delivery, m, now)
	}
	return ok
}

// sendToPull sends one message to the request whose turn it is. If there is none, it gives the message
// back for immediate redelivery.
func (c *consumer) sendToPull(target *pull, delivery *machine.Delivery, m machine.Message, now int64) {
	to := c.chooseRequest(target, len(m.Subject)+len(c.set.address)+len(m.Header)+len(m.Payload), delivery.Pending, uint64(delivery.Unacked))
	if to == nil {
		c.giveBack(delivery)
		return
	}
	pinned := false
	if c.config().PriorityPolicy == server.PriorityPinnedClient {
		pinned = c.assignPin(to, now)
		c.addPinHeader(&m)
	}
	c.set.send(to.reply, &m)
	to.noteSent(len(m.Header)+len(m.Payload), now)
	if pinned {
		c.set.advisor.Pinned(c.machine, c.pin.group, c.pin.id)
	}
	c.pace.sent(delivery, 0, now)
	if to.messages <= 0 {
		if to.bytes > 0 {
			c.set.sendPullStatus(to.reply, wire.StatusBatchCompleted, to.messages, to.bytes)
		}
		c.endPull(to)
		return
	}
	if to.heartbeat > 0 {
		to.heartbeatAt = later(now, to.heartbeat)
	}
	if c.pulls.len > 1 {
		c.pulls.remove(to)
		c.pulls.add(to)
	}
}

// chooseRequest returns the request that gets a message of that size, and charges the message to it.
// It returns nil if there is none. A message that was handed out for the byte limit of target also
// goes to the request whose turn it is. If the consumer cannot take a message back, target gets it
// even if it is slightly larger than estimated. pending messages wait behind this one, and unacked
// messages were unacknowledged before it.
func (c *consumer) chooseRequest(target *pull, size int, pending, unacked uint64) *pull {
	for p := c.pulls.head; p != nil; {
		following := p.next
		if p.checked != c.set.burst && !p.listens(c.set.Bus) {
			c.endPull(p)
			p = following
			continue
		}
		p.checked = c.set.burst
		switch {
		case c.cameTooLate(p), !c.served(p, pending, unacked):
		case p.bytes > 0 && size > p.bytes && (c.returns() || p != target):
			c.set.sendPullStatus(p.reply, wire.StatusTooLarge, p.messages, p.bytes)
			c.endPull(p)
		default:
			if p.isFull() {
				p = cmp.Or(c.substitute(p, size, pending, unacked), p)
			}
			p.delivered++
			p.messages--
			if p.bytes > 0 {
				if p.bytes = max(p.bytes-size, 0); p.bytes == 0 {
					p.messages = 0
				}
			}
			return p
		}
		p = following
	}
	return nil
}

// returns reports whether the consumer takes back a message that finds no client. Without acks it
// cannot, because it delivers at most once.
func (c *consumer) returns() bool { return c.config().AckPolicy != server.AckNone }

// giveBack returns a message that was handed out but found no client.
func (c *consumer) giveBack(delivery *machine.Delivery) {
	if !c.returns() {
		return
	}
	c.addAck(machine.Ack{
		Kind:        machine.AckReturn,
		StreamSeq:   delivery.StreamSeq,
		ConsumerSeq: delivery.ConsumerSeq,
		Deliveries:  delivery.Deliveries,
	}, nil)
}

// load reads the message of a delivery, which is valid until the next read, and writes its reply
// subject to Set.address.
func (c *consumer) load(delivery *machine.Delivery) (machine.Message, bool) {
	m, ok := c.prefetch.find(delivery.Location)
	if !ok {
		m, ok = c.set.Reader.Read(delivery.Location)
	}
	if !ok {
		return m, false
	}
	m.Header = wire.WithoutTracing(m.Header) // release 0.5 has stored some destinations
	if c.config().HeadersOnly {
		c.set.header = wire.AppendHeadersOnly(c.set.header[:0], m.Header, len(m.Payload))
		m.Header, m.Payload = c.set.header, nil
	}
	c.writeAddress(delivery)
	return m, true
}

// writeAddress writes the reply subject of a delivery to Set.address.
func (c *consumer) writeAddress(delivery *machine.Delivery) {
	b := append(c.set.address[:0], c.replyPrefix()...)
	b = strconv.AppendUint(b, delivery.Deliveries, 10)
	b = append(b, '.')
	b = strconv.AppendUint(b, delivery.StreamSeq, 10)
	b = append(b, '.')
	b = strconv.AppendUint(b, delivery.ConsumerSeq, 10)
	b = append(b, '.')
	b = strconv.AppendInt(b, delivery.Stamp, 10)
	b = append(b, '.')
	c.set.address = strconv.AppendUint(b, delivery.Pending, 10)
}

// send delivers a message that load prepared: the client sees the subject that
// the message was published to, and the reply subject that acknowledges it.
func (cs *Set) send(to []byte, m *machine.Message) {
	cs.address = append(cs.address, '@')
	cs.address = append(cs.address, m.Subject...)
	cs.Bus.Deliver(to, cs.address, m.Header, m.Payload)
}
