package jetstream

import (
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// deliverSlice is for how long consumers are looked after at a stretch: the next message
// for one can be millions of others away.
const deliverSlice = int64(5 * time.Millisecond)

// deliverReady looks after every scheduled consumer, or after some of them if that takes long.
func (d *Door) deliverReady() {
	if len(d.work) == 0 {
		return
	}
	now, done := d.node.Now(), 0
	for until := now + deliverSlice; done < len(d.work) && (done == 0 || d.node.Now() < until); done++ {
		c := d.work[done]
		c.scheduled = false
		if !c.gone && !c.delivering {
			d.advance(c, now)
		}
	}
	d.work = slices.Delete(d.work, 0, done)
}

// advance proposes the next delivery of a consumer, if it has one.
func (d *Door) advance(c *consumer, now int64) {
	if d.paused(c, now) {
		d.expirePulls(c, now, true)
		d.giveUp(c, now)
		return
	}
	if c.push != nil {
		d.advancePush(c, now)
		return
	}
	if c.pulls.len == 0 {
		d.giveUp(c, now)
		return
	}
	if c.due(now) { // a request may be over that no tick has ended yet
		d.forgetDeadline(c)
		d.consumerDue(c, now)
		return
	}
	if d.holdBack(c, now) {
		return
	}
	stamp := d.nextStamp(now)
	if c.machine.Ready(stamp) == 0 {
		d.repeatLast(c, stamp)
		c.pace.caughtUp(c)
		d.nothingFor(c, now)
		return
	}
	messages := maxDeliverMessages
	if c.pace != nil {
		if messages = d.paced(c, now, stamp); messages == 0 {
			d.expirePulls(c, now, false)
			return
		}
	}
	d.serveNext(c, now, stamp, messages)
}

// serveNext proposes a delivery of at most so many messages to the requests whose
// turn it is.
func (d *Door) serveNext(c *consumer, now, stamp int64, messages int) {
	for target := d.nextServed(c, stamp); target != nil; target = d.nextServed(c, stamp) {
		if target.bytes == 0 {
			d.addDeliver(c, nil, min(d.demand(c, target, stamp), messages), maxDeliverBytes)
			return
		}
		if fitting, bytes := d.fitting(c, target, stamp); fitting > 0 {
			d.addDeliver(c, target, min(fitting, messages), bytes)
			return
		}
		d.sendPullStatus(target.reply, statusTooLarge, target.messages, target.bytes)
		d.endPull(c, target)
	}
	d.nothingFor(c, now)
}

// nothingFor is for a consumer that has nothing for those who wait: requests that
// do not wait end, unless it is only that too much is unanswered.
func (d *Door) nothingFor(c *consumer, now int64) {
	if c.pulls.noWaits > 0 {
		d.expirePulls(c, now, !c.full())
	}
	d.giveUp(c, now)
}

// fitting returns how many messages, and how many bytes of subjects, headers
// and payloads, surely fit into the byte limit of a request, which counts the
// reply subjects as well. No message: the next one is too large.
func (d *Door) fitting(c *consumer, p *pull, stamp int64) (messages, bytes int) {
	limit := p.bytes
	most := min(max(p.messages, 1), maxDeliverMessages)
	if policy := c.config().PriorityPolicy; policy == server.PriorityOverflow {
		most = 1 // the next one may not be for it any more
	}
	if c.config().HeadersOnly {
		return d.fittingHeaders(c, limit, min(most, maxPeeked), stamp), maxDeliverBytes
	}
	reply := c.replyRoom(1)
	size := c.machine.NextSize(stamp)
	fits := limit / max(size+reply, 1)
	if fits < 1 {
		return 0, 0
	}
	if messages = min(fits, most); messages > 1 {
		reply = c.replyRoom(messages)
		messages = max(min(messages, limit/(size+reply)), 1)
	}
	return messages, min(limit-messages*reply, maxDeliverBytes) // the first one goes out whatever its size
}

// maxPeeked bounds how many messages are read ahead of their delivery.
const maxPeeked = 64

// fittingHeaders is fitting for a consumer that delivers no payloads: only the
// messages themselves tell how long their headers are.
func (d *Door) fittingHeaders(c *consumer, limit, most int, stamp int64) int {
	messages := 0
	c.machine.Upcoming(stamp, func(u machine.Upcoming) bool {
		m, ok := d.read(u.Location)
		if ok {
			d.scratch = appendHeadersOnly(d.scratch[:0], m.Header, len(m.Payload))
			limit -= len(m.Subject) + len(d.scratch)
		}
		if limit < (messages+1)*c.replyRoom(messages+1) {
			return false
		}
		messages++
		return messages < most
	})
	return messages
}

// replyRoom is how much of a byte limit to keep for each reply subject. The last sequence
// and what is pending can have more digits when the delivery is made, which matters
// where it cannot be returned. One message alone goes out all the same, see takeTurn.
func (c *consumer) replyRoom(messages int) int {
	const moreDigits = 2 * (19 - 1)
	if messages > 1 && !c.returns() {
		return c.replySize(messages) + moreDigits
	}
	return c.replySize(messages)
}

// replySize bounds the length of the reply subjects of the next deliveries. It
// is exact for one new message, unless the stream's next sequences differ in
// length.
func (c *consumer) replySize(messages int) int {
	const deliveries, stamp, dots = 1, 19, 4
	pending, _ := c.machine.Backlog()
	return len(c.replyPrefix) + deliveries + stamp + dots +
		digits(c.machine.Stream().LastSeq()) +
		digits(c.machine.NextSeq()-1+uint64(messages)) +
		digits(max(pending, 1)-1)
}

func digits(n uint64) int {
	count := 1
	for ; n >= 10; n /= 10 {
		count++
	}
	return count
}

// holdBack reports that the consumer must not deliver now, and has seen to it
// that it is looked at again.
func (d *Door) holdBack(c *consumer, now int64) bool {
	if c.retryAt > now {
		d.wakeAt(c, c.retryAt)
		return true
	}
	if d.outbound() > d.options.MaxOutbound {
		if !c.isStalled {
			c.isStalled = true
			d.stalled = append(d.stalled, c)
		}
		return true
	}
	return false
}

// outbound is how many bytes the bus has pending, and is about to get by the
// deliveries under way.
func (d *Door) outbound() int { return d.bus.Pending() + d.expected }

const (
	// firstPortion is how many messages the first Deliver of a consumer hands out at most.
	firstPortion = 256
	// portionTime is for how long the messages of one Deliver may be read. A leader that
	// is silent for ten times as long is taken for gone.
	portionTime = int64(50 * time.Millisecond)
)

// adaptPortion learns from a Deliver that handed out so many messages, and from the time that
// it took to read and send them: old ones on a flash card may take a millisecond each.
func (c *consumer) adaptPortion(messages int, took int64) {
	switch {
	case took > portionTime:
		c.portion = max(c.portion/2, 1)
	case messages >= c.portion:
		c.portion = min(2*c.portion, maxDeliverMessages)
	}
}

// addDeliver adds a command that hands out messages to whoever waits. With a target, all
// of them fit the byte limit of that request. Acks that came before count before. Of the
// messages it expects that they are as large as the first.
func (d *Door) addDeliver(c *consumer, target *pull, messages, bytes int) {
	messages = min(messages, c.portion)
	d.room(commandOverhead)
	if messages > 0 {
		if messages = d.queue.memory.deliveries(d, c, messages); messages == 0 {
			now := d.node.Now()
			d.wakeAt(c, now+memoryRetry)
			d.giveUp(c, now)
			return
		}
	}
	d.writeAcksOf(c)
	d.batches.builder.Deliver(c.machine.Incarnation(), messages, int64(bytes))
	stamp := d.nextStamp(d.node.Now())
	first := c.machine.NextSize(stamp) // goes out whatever its size
	messages = min(messages, c.machine.Ready(stamp))
	size := max(first, min(bytes, first*messages), leastMessage*messages)
	d.waitForDeliver(call{consumer: c, target: target, size: size})
}

func (d *Door) waitForDeliver(k call) {
	d.batches.waitForCall(waitDeliver, k)
	k.consumer.delivering = true
	d.expected += k.size
}

const (
	// maxGuesses bounds the deliveries that are added to a batch on a guess.
	maxGuesses = 64
	// maxMisses in a row: the consumer's filter seldom matches, stop guessing.
	maxMisses = 3
)

// guessDeliveries adds to a batch that is about to close deliveries to those
// who wait for what the batch publishes. Usually there is something for them,
// and they get it one commit earlier.
func (d *Door) guessDeliveries() {
	if len(d.touched) == 0 {
		return
	}
	now, guesses, size := d.node.Now(), 0, max(d.batches.size(), leastMessage*d.batches.builder.Slots())
	for _, st := range d.touched {
		st.touched = false
		for _, c := range st.waiting {
			if guesses < maxGuesses && d.mayGuess(c, now) {
				guesses++
				wanted, bytes := pushWindow, maxDeliverBytes
				if c.push == nil {
					wanted = min(d.demand(c, c.pulls.head, 0), maxDeliverMessages)
				}
				if !d.queue.memory.takeDeliveries(d, c, min(wanted, c.portion)) {
					continue
				}
				d.batches.builder.Deliver(c.machine.Incarnation(), min(wanted, c.portion), int64(bytes))
				d.waitForDeliver(call{consumer: c, guess: true, size: size})
			}
		}
	}
	clear(d.touched)
	d.touched = d.touched[:0]
}

func (d *Door) mayGuess(c *consumer, now int64) bool {
	if c.gone || c.delivering || c.misses >= maxMisses || c.retryAt > now || c.pausedUntil > now || c.pace != nil ||
		d.outbound() > d.options.MaxOutbound {
		return false
	}
	if c.push != nil {
		return c.push.flow == nil && c.push.active && d.relayedInto(c) == nil
	}
	// Who may have the next message, and what a request with a byte limit can
	// take, must be known beforehand.
	if policy := c.config().PriorityPolicy; policy != server.PriorityNone && policy != server.PriorityPrioritized {
		return false
	}
	return c.pulls.head != nil && !c.due(now) && c.pulls.head.bytes == 0 && c.pulls.head.listens(d.bus)
}

// giveUp is for a consumer that has nothing to deliver. It waits for the next
// redelivery, if there is somebody to get it, and has the machine give up messages
// that were delivered as often as they may be: deliveries do so in passing, but
// there are none. A full consumer has room then.
func (d *Door) giveUp(c *consumer, now int64) {
	stamp := d.nextStamp(now)
	if due := c.machine.NextDue(); due > stamp && (c.pulls.len > 0 || c.push != nil) {
		d.wakeAt(c, due)
	}
	switch due := c.machine.NextGiveUp(); {
	case due == 0:
	case due > stamp:
		d.wakeAt(c, due)
	case c.giveUpAt > now && !c.full():
		d.wakeAt(c, c.giveUpAt)
	default:
		c.giveUpAt = now + giveUpInterval
		d.addDeliver(c, nil, 0, 0)
	}
}

// delivered sends out what a Deliver handed out.
func (d *Door) delivered(k *call, result *machine.Result) {
	c := k.consumer
	c.delivering = false
	d.expected -= k.size
	if c.gone || result.Err != nil {
		return
	}
	now := d.node.Now()
	d.burst++
	for i := range result.Deliveries {
		switch delivery := &result.Deliveries[i]; {
		case c.push == nil:
			d.sendToPull(c, k.target, delivery, now)
		case c.push.active:
			d.sendToPush(c, delivery, now)
		default:
			d.giveBack(c, delivery)
		}
	}
	c.adaptPortion(len(result.Deliveries), d.node.Now()-now)
	if c.push != nil && c.push.active {
		d.confirmFlow(c, c.config().MaxAckPending)
	}
	if due := c.machine.NextGiveUp(); due != 0 && due < d.machine.Stamp() {
		c.giveUpAt = 0 // there were more than one entry gives up
	}
	switch {
	case len(result.Deliveries) > 0:
		c.lastDelivered, c.lastActive, c.misses = now, now, 0
	case k.guess:
		c.misses++
	default:
		c.retryAt = now + retryDelay
	}
	if c.overdue {
		c.overdue = false
		d.consumerDue(c, now)
	}
	d.schedule(c)
}

// sendToPull sends one message to the request whose turn it is. Without one,
// the message is given back, to be delivered again at once.
func (d *Door) sendToPull(c *consumer, target *pull, delivery *machine.Delivery, now int64) {
	m, ok := d.load(c, delivery)
	if !ok {
		return
	}
	to := d.takeTurn(c, target, len(m.Subject)+len(d.address)+len(m.Header)+len(m.Payload), delivery.Pending, uint64(delivery.Unacked))
	if to == nil {
		d.giveBack(c, delivery)
		return
	}
	pinned := false
	if c.config().PriorityPolicy == server.PriorityPinnedClient {
		pinned = d.assignPin(c, to, now)
		d.tellPin(c, &m)
	}
	d.send(to.reply, &m)
	if pinned {
		d.advisePinned(c)
	}
	c.pace.sent(delivery, 0, now)
	if to.messages <= 0 {
		if to.bytes > 0 {
			d.sendPullStatus(to.reply, statusBatchCompleted, to.messages, to.bytes)
		}
		d.endPull(c, to)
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

// takeTurn returns the request that gets a message of that size, which is
// charged to it, or nil. What was handed out for the byte limit of one request (target)
// goes to whoever's turn it is as well; what cannot be returned goes to that one even if
// it is a little larger than was reckoned.
// Pending messages wait behind this one, and unacked ones were unanswered before.
func (d *Door) takeTurn(c *consumer, target *pull, size int, pending, unacked uint64) *pull {
	for p := c.pulls.head; p != nil; {
		following := p.next
		if p.checked != d.burst && !p.listens(d.bus) {
			d.endPull(c, p)
			p = following
			continue
		}
		p.checked = d.burst
		switch {
		case !c.served(p, pending, unacked):
		case p.bytes > 0 && size > p.bytes && (c.returns() || p != target):
			d.sendPullStatus(p.reply, statusTooLarge, p.messages, p.bytes)
			d.endPull(c, p)
		default:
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

// returns reports whether the consumer takes back what has nobody to go to. Without
// acks it cannot: its deliveries are made at most once.
func (c *consumer) returns() bool { return c.config().AckPolicy != server.AckNone }

// giveBack returns a message that was handed out but has nobody to go to.
func (d *Door) giveBack(c *consumer, delivery *machine.Delivery) {
	if !c.returns() {
		return
	}
	d.addAck(c, machine.Ack{
		Kind:        machine.AckReturn,
		StreamSeq:   delivery.StreamSeq,
		ConsumerSeq: delivery.ConsumerSeq,
		Deliveries:  delivery.Deliveries,
	}, nil)
}

// load reads the message of a delivery into d.raw, which the result aliases,
// and writes its reply subject to d.address. A message that cannot be read is
// counted and stays pending: it comes again after its ack wait.
func (d *Door) load(c *consumer, delivery *machine.Delivery) (machine.Message, bool) {
	m, ok := d.read(delivery.Location)
	if !ok {
		return m, false
	}
	if c.config().HeadersOnly {
		d.header = appendHeadersOnly(d.header[:0], m.Header, len(m.Payload))
		m.Header, m.Payload = d.header, nil
	}
	b := append(d.address[:0], c.replyPrefix...)
	b = strconv.AppendUint(b, delivery.Deliveries, 10)
	b = append(b, '.')
	b = strconv.AppendUint(b, delivery.StreamSeq, 10)
	b = append(b, '.')
	b = strconv.AppendUint(b, delivery.ConsumerSeq, 10)
	b = append(b, '.')
	b = strconv.AppendInt(b, delivery.Stamp, 10)
	b = append(b, '.')
	d.address = strconv.AppendUint(b, delivery.Pending, 10)
	return m, true
}

// maxRaw is how much memory for stored bytes is kept from one tick to the next.
const maxRaw = 1 << 20

// read loads a stored message; the result aliases d.raw.
func (d *Door) read(at machine.Location) (machine.Message, bool) {
	var m machine.Message
	raw, err := d.node.Read(d.raw[:0], at)
	if err == nil {
		d.raw = raw
		m, err = machine.DecodeMessage(raw)
	}
	if err != nil {
		d.logger.Error("stored message cannot be read", "index", at.Index, "offset", at.Offset, "error", err)
		return m, false
	}
	return m, true
}

// send delivers a message that load prepared: the client sees the subject that
// the message was published to, and the reply subject that acknowledges it.
func (d *Door) send(to []byte, m *machine.Message) {
	d.address = append(d.address, '@')
	d.address = append(d.address, m.Subject...)
	d.bus.Deliver(to, d.address, m.Header, m.Payload)
}
