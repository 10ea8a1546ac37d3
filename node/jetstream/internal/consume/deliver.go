package consume

import (
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// DeliverSlice is how long consumers are served at a stretch. A consumer's next message can be
// millions of messages away.
const DeliverSlice = int64(5 * time.Millisecond)

// deliverScheduled advances the scheduled consumers for at most DeliverSlice.
func (cs *Set) deliverScheduled() {
	if len(cs.work) == 0 {
		return
	}
	now, done := cs.Node.Now(), 0
	for until := now + DeliverSlice; done < len(cs.work) && (done == 0 || cs.Node.Now() < until); done++ {
		c := cs.work[done]
		c.scheduled = false
		if !c.gone && !c.delivering && c.subscribed.unconfirmed == 0 {
			c.advance(now)
		}
	}
	cs.work = slices.Delete(cs.work, 0, done)
}

// advance proposes the next delivery of a consumer, if it has one.
func (c *consumer) advance(now int64) {
	if out := c.out(); out != nil {
		out.Withdraw() // it queues again if it still has something to send
	} else if c.push != nil {
		c.joinLine(now)
	}
	if c.pausedUntil > now {
		c.expirePulls(now, true)
		c.giveUp(now)
		return
	}
	if c.push != nil {
		c.advancePush(now)
		return
	}
	if c.pulls.len == 0 {
		c.giveUp(now)
		return
	}
	if c.due(now) { // a request may have expired since the last tick
		c.forgetDeadline()
		c.runDue(now)
		return
	}
	if c.holdBack(now) || c.deliverEarly(now) {
		return
	}
	timestamp := c.dueBy(now)
	if c.early.undecided > 0 { // the state does not show the next messages yet
		c.awaitEarly(timestamp)
		return
	}
	if c.machine.Ready(timestamp) == 0 {
		c.repeatLast(timestamp)
		c.pace.caughtUp(c)
		c.nothingToDeliver(now)
		return
	}
	messages := MaxDeliverMessages
	if c.pace != nil {
		if messages = c.pacedMessages(now, timestamp); messages == 0 {
			c.expirePulls(now, false)
			return
		}
	}
	c.serveNext(now, timestamp, messages)
}

// serveNext proposes a delivery of at most "messages" messages to the requests whose turn it is.
func (c *consumer) serveNext(now, timestamp int64, messages int) {
	for target := c.nextServed(timestamp); target != nil; target = c.nextServed(timestamp) {
		g := c.grant(target, c.machine.Ready(timestamp), c.nextCost(timestamp), now, timestamp)
		if g.first == nil {
			c.awaitSpace(now)
			return
		}
		target = g.first
		if target.bytes == 0 {
			c.addDeliver(nil, min(c.demand(target, timestamp), messages, g.messages), g.bytes)
			return
		}
		if fitting, bytes := c.fitting(target, timestamp); fitting > 0 {
			c.addDeliver(target, min(fitting, messages, g.messages), min(bytes, g.bytes))
			return
		}
		c.reportSmallPull(target, now)
		c.set.sendPullStatus(target.reply, wire.StatusTooLarge, target.messages, target.bytes)
		c.endPull(target)
	}
	c.reportWaitingWorker(now) // the priority policy serves none of the requests that are left
	c.nothingToDeliver(now)
}

// reportWaitingWorker tells all members if a worker asks for messages that the consumer's priority policy or pace holds
// back. They would otherwise conclude that it has no worker. The report is repeated while the worker waits.
func (c *consumer) reportWaitingWorker(now int64) {
	if c.set.local != nil || !c.machine.IsWorker() || !c.hasListener() {
		return
	}
	if now >= c.reportWaitingAt {
		c.reportWaitingAt = now + int64(machine.SmallPullInterval)
		c.set.Batcher.MakeRoom(frontend.CommandOverhead)
		c.set.Batcher.Builder().NoteWaitingWorker(c.machine.Incarnation())
	}
	c.wakeAt(c.reportWaitingAt)
}

// hasListener reports whether a client would get a message now.
func (c *consumer) hasListener() bool {
	for p := c.pulls.head; p != nil; p = p.next {
		if p.listens(c.set.Bus) {
			return true
		}
	}
	return c.push != nil && c.push.active
}

// reportSmallPull tells all members of a request that cannot take even one message. They would otherwise conclude that
// no worker asks.
func (c *consumer) reportSmallPull(p *pull, now int64) {
	last := &c.smallPull
	reported := last.nextSeq == c.machine.NextSeq() && now-last.at < int64(machine.SmallPullInterval)
	if reported || p.delivered > 0 || c.set.local != nil {
		return
	}
	last.nextSeq, last.at = c.machine.NextSeq(), now
	c.set.Batcher.MakeRoom(frontend.CommandOverhead)
	c.set.Batcher.Builder().NoteSmallPull(c.machine.Incarnation(), p.bytes)
}

// nothingToDeliver handles a consumer that has no message for its clients. It ends the no-wait
// requests, unless the consumer is only held back by MaxAckPending or is still searching.
func (c *consumer) nothingToDeliver(now int64) {
	c.hurryAcks()
	if c.pulls.noWaits > 0 {
		c.expirePulls(now, !c.full() && !c.machine.Searching())
	}
	c.giveUp(now)
}

// fitting returns how many messages certainly fit into the byte limit of a request, and how many bytes
// of subjects, headers and payloads they may have. The limit counts the reply subjects too. 0 messages
// means that the next message is too large.
func (c *consumer) fitting(p *pull, timestamp int64) (messages, bytes int) {
	limit := p.bytes
	most := min(max(p.messages, 1), MaxDeliverMessages)
	if policy := c.config().PriorityPolicy; policy == server.PriorityOverflow {
		most = 1 // the request may not qualify for a second message
	}
	if c.config().HeadersOnly {
		return c.fittingHeaders(limit, min(most, maxPeeked), timestamp), MaxDeliverBytes
	}
	reply := c.replyReserve(1)
	size := c.machine.NextSize(timestamp)
	fits := limit / max(size+reply, 1)
	if fits < 1 {
		return 0, 0
	}
	if messages = min(fits, most); messages > 1 {
		reply = c.replyReserve(messages)
		messages = max(min(messages, limit/(size+reply)), 1)
	}
	return messages, min(limit-messages*reply, MaxDeliverBytes) // the first message is sent whatever its size
}

// maxPeeked bounds how many messages are read ahead of their delivery.
const maxPeeked = 64

// fittingHeaders is fitting for a consumer that delivers only headers. It has to read the messages to
// learn the size of their headers.
func (c *consumer) fittingHeaders(limit, most int, timestamp int64) int {
	messages := 0
	c.machine.Upcoming(timestamp, func(u machine.Upcoming) bool {
		m, ok := c.set.Reader.Read(u.Location)
		if ok {
			c.set.scratch = wire.AppendHeadersOnly(c.set.scratch[:0], m.Header, len(m.Payload))
			limit -= len(m.Subject) + len(c.set.scratch)
		}
		if limit < (messages+1)*c.replyReserve(messages+1) {
			return false
		}
		messages++
		return messages < most
	})
	return messages
}

// replyReserve returns how many bytes of a limit to reserve for each reply subject. The last sequence
// and the pending count can have more digits by the time of the delivery. That matters if the consumer
// cannot take a message back. A single message is sent anyway; see chooseRequest.
func (c *consumer) replyReserve(messages int) int {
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
	const deliveries, timestamp, dots = 1, 19, 4
	pending, _ := c.machine.Backlog()
	return len(c.replyPrefix()) + deliveries + timestamp + dots +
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

// holdBack reports whether the consumer must not deliver now. If so, it arranges for the consumer to
// run again.
func (c *consumer) holdBack(now int64) bool {
	if c.repair != nil {
		c.continueAfterRepair(now)
		return true
	}
	if c.retryAt > now {
		c.wakeAt(c.retryAt)
		return true
	}
	if c.set.outbound() > c.set.MaxOutbound {
		if !c.isStalled {
			c.isStalled = true
			c.set.stalled = append(c.set.stalled, c)
		}
		return true
	}
	return false
}

// outbound returns the bytes that the bus has pending, plus those of the deliveries in flight.
func (cs *Set) outbound() int { return cs.Bus.Pending() + cs.expected }

const (
	// firstPortion is how many messages the first Deliver of a consumer hands out at most.
	firstPortion = 256
	// portionTime is how long reading the messages of one Deliver may take. A leader that is silent
	// for ten times as long counts as failed.
	portionTime = int64(50 * time.Millisecond)
)

// adaptPortion adapts the portion to the time that the last Deliver took to read and send its
// messages. Old messages on a flash card may take a millisecond each.
func (c *consumer) adaptPortion(messages int, took int64) {
	if c.prefetch != nil {
		took += c.prefetch.took
	}
	switch {
	case took > portionTime:
		c.portion = max(c.portion/2, 1)
	case messages >= c.portion:
		c.portion = min(2*c.portion, MaxDeliverMessages)
	}
}

// addDeliver adds a Deliver command, after the consumer's collected acks. With a target, all its
// messages fit the byte limit of that request. The expected size assumes that all messages are as
// large as the first.
func (c *consumer) addDeliver(target *pull, messages, bytes int) {
	messages = min(messages, c.portion)
	if c.set.local != nil {
		c.deliverLocally(target, messages, bytes)
		return
	}
	if c.set.Batcher.MakeRoom(frontend.CommandOverhead); c.delivering {
		return // the batch that has just closed got a guess
	}
	timestamp, onlyNew := c.dueBy(c.set.Node.Now()), c.onlyNew()
	if messages > 0 {
		c.newTurn = false // also if memory or a repair holds the new messages back
		if messages = c.deliveries(messages, timestamp); messages == 0 {
			now := c.set.Node.Now()
			c.wakeAt(now + memoryRetry)
			c.giveUp(now)
			return
		}
		messages = c.permitted(messages, timestamp)
		if messages == 0 {
			return
		}
		if messages = c.readable(messages, bytes, timestamp); messages == 0 {
			return
		}
	}
	c.writeAcks("")
	c.freesKeys = messages == 0 && c.machine.HasKeys()
	if onlyNew {
		c.set.Batcher.Builder().DeliverNew(c.machine.Incarnation(), messages, int64(bytes))
	} else {
		c.set.Batcher.Builder().Deliver(c.machine.Incarnation(), messages, int64(bytes))
	}
	first := c.machine.NextSize(timestamp) // the first message is sent whatever its size
	messages = min(messages, c.machine.Ready(timestamp))
	size := max(first, min(bytes, first*messages), wire.MinMessageCost*messages)
	if c.prefetch != nil {
		size = max(size, len(c.prefetch.data))
	}
	c.waitForDeliver(target, size, false)
}

func (c *consumer) waitForDeliver(target *pull, size int, guess bool) {
	c.set.Batcher.Wait(frontend.Waiter{Completion: (*deliverCompletion)(c), Ref: target, Number: uint64(size), Flag: guess}, nil)
	c.delivering, c.deliverBatch = true, c.set.Batcher.OpenNumber()
	c.set.expected += size
}

// giveUp handles a consumer that has nothing to deliver. If the consumer has a client, giveUp sets a
// deadline for the next redelivery. It also makes the machine give up the messages that have reached
// their delivery limit, which deliveries otherwise do in passing. A consumer that is full or has keys can
// then deliver again. The same command continues the search of a consumer with keys.
func (c *consumer) giveUp(now int64) {
	timestamp := c.set.Batcher.NextTimestamp(now)
	if due := c.machine.NextDue(); due > timestamp && (c.pulls.len > 0 || c.push != nil) {
		c.wakeAt(due)
	}
	switch due := c.machine.NextGiveUp(); {
	case c.machine.Searching():
		c.addDeliver(nil, 0, 0)
	case due == 0:
	case due > timestamp:
		c.wakeAt(due)
	case c.giveUpAt > now && !c.full() && !c.machine.HasKeys():
		c.wakeAt(c.giveUpAt)
	default:
		c.giveUpAt = now + giveUpInterval
		c.addDeliver(nil, 0, 0)
	}
}
