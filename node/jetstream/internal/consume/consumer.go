package consume

import (
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/heap"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// MaxDeliverMessages and MaxDeliverBytes bound the messages that one Deliver command hands out.
	MaxDeliverMessages = 4096
	MaxDeliverBytes    = 4 << 20
	// RetryDelay is the wait after a Deliver that handed out nothing.
	RetryDelay = int64(20 * time.Millisecond)
	// giveUpInterval is the shortest time between two commands that give up messages at their delivery
	// limit, while no client waits for that.
	giveUpInterval = int64(time.Second)
	// pullSlack is added to the inactivity threshold of a pull consumer, for clients that ask again
	// after exactly that time. JetStream adds 0.1 to 1 s.
	pullSlack = int64(500 * time.Millisecond)
)

// consumer is the leader's volatile state of one consumer.
type consumer struct {
	machine *machine.Consumer
	set     *Set
	stream  *Stream
	key     string // stream.consumer
	// The prefixes of the reply subjects of its deliveries, in both forms; see subjects.go.
	shortPrefix, scopedPrefix string
	subscribed                subscribed

	pulls   pullQueue
	unheard []*unheardPull
	pin     pin
	push    *push // nil for a pull consumer
	pace    *pace // nil if the consumer delivers as fast as it can

	// portion is how many messages a Deliver may hand out; see adaptPortion.
	portion int
	// delivering says that a Deliver is in a batch. Meanwhile the consumer proposes no other, and its
	// pull requests do not expire, so that the messages find a request.
	delivering   bool
	deliverBatch uint64 // number of the batch with the last Deliver
	withheld     bool   // the messages of the last Deliver were given back; see late.go
	freesKeys    bool   // the consumer has keys, and its last Deliver, not counting guesses, asked for no message
	newTurn      bool   // new messages go before the next redeliveries; see turns.go
	overdue      bool   // a deadline came while the consumer was delivering
	scheduled    bool   // the consumer is in Set.work
	isStalled    bool   // the consumer is in Set.stalled
	gone         bool   // the consumer was deleted; code that still has a pointer ignores it
	badDelay     bool   // an invalid delay of a negative acknowledgement was logged
	place        int    // index in Stream.waiting, -1 for none
	retryAt      int64  // no Deliver before this time
	// pausedUntil is the time before which nothing is delivered, or 0 if the consumer is not paused.
	pausedUntil int64
	giveUpAt    int64  // no message is given up before this time
	misses      int    // guessed deliveries in a row that found nothing
	removedIn   uint64 // number of the last batch that removes the consumer as unused
	// doubtful is a consumer sequence. While it is the next one, the previous delivery may not have
	// been sent; see repeat.go.
	doubtful uint64

	reportWaitingAt int64 // see reportWaitingWorker

	smallPull struct { // the last one that was reported; see reportSmallPull
		nextSeq uint64
		at      int64
	}

	early    early
	places   places
	prefetch *prefetch   // for the Deliver in flight, or nil
	repair   *repairWait // nil unless the consumer waits for an unreadable message

	sample   int           // percentage of acks that get an advisory
	acks     []machine.Ack // collected for the open batch
	replies  []byte        // reply subjects of those acks; see appendReply
	gathered bool          // the consumer is in Set.acked

	lastActive    int64 // time of the last request, delivery or ack
	lastDelivered int64
	lastDue       int64 // the latest redelivery that removeUnused has seen; a negative ack does not lower it
	deadline      int64 // key in Set.deadlines
	heapPosition  heap.Position
}

// Open begins to serve a consumer.
func (cs *Set) Open(m *machine.Consumer, now int64) {
	key := m.Stream().Name() + "." + m.Name()
	c := &consumer{
		machine:    m,
		set:        cs,
		stream:     cs.streams[m.Stream().Incarnation()],
		key:        key,
		portion:    firstPortion,
		place:      -1,
		lastActive: now,
		doubtful:   cs.doubtfulSeq(m),
	}
	c.shortPrefix = wire.AckPrefix + key + "."
	c.scopedPrefix = wire.AckPrefix + cs.scope + "." + key + "."
	c.lastDelivered = now
	cs.byIncarnation[m.Incarnation()] = c
	cs.byName[key] = c
	cs.Update(m, now)
	if c.fillsRetained() && cs.mayBeUnsent(m) {
		c.restart()
	}
}

// Update follows a change of a consumer's configuration.
func (cs *Set) Update(m *machine.Consumer, now int64) {
	c := cs.byIncarnation[m.Incarnation()]
	if c == nil {
		return
	}
	c.machine = m
	c.updatePush(now)
	c.followRights()
	c.claim()
	c.updatePace(now)
	c.updatePause(now)
	c.sample, _ = strconv.Atoi(strings.TrimSuffix(c.config().SampleFrequency, "%")) // the machine has checked it; empty means 0
	if c.config().PriorityPolicy != server.PriorityPinnedClient {
		c.pin = pin{}
	}
	c.lastActive = now
	if threshold := c.threshold(); threshold > 0 {
		c.wakeAt(later(now, threshold))
	}
	c.schedule()
}

// Close forgets a deleted consumer and ends its pull requests.
func (cs *Set) Close(m *machine.Consumer) {
	c := cs.byIncarnation[m.Incarnation()]
	if c == nil {
		return
	}
	c.releaseQueue(wire.StatusConsumerDeleted)
	if c.mayWaitLong() && c.push.active {
		c.dismiss()
	}
	if cs.local != nil {
		c.listenForFlow(false)
	}
	c.subscribe(responseSubjects{})
	c.unwatch()
	c.stopWaiting()
	c.forgetDeadline()
	c.gone = true
	delete(cs.byIncarnation, m.Incarnation())
	if cs.byName[c.key] == c {
		delete(cs.byName, c.key)
	}
}

func (c *consumer) config() *server.ConsumerConfig { return c.machine.Config() }

// threshold returns how long the consumer may be unused, in nanoseconds, or 0 for no limit.
func (c *consumer) threshold() int64 {
	threshold := int64(max(c.config().InactiveThreshold, 0))
	switch {
	case threshold > 0 && c.push == nil:
		return later(threshold, pullSlack)
	case threshold > 0 && c.fillsRetained():
		return max(threshold, retainedThreshold)
	case threshold > 0 && c.mayWaitLong():
		return max(threshold, longThreshold)
	}
	return threshold
}

// full reports whether the consumer has reached MaxAckPending.
func (c *consumer) full() bool {
	config := c.config()
	_, unacked := c.machine.Backlog()
	return config.AckPolicy != server.AckNone && config.MaxAckPending > 0 && unacked >= config.MaxAckPending
}

// schedule makes the next Flush check whether the consumer can deliver.
func (c *consumer) schedule() {
	if !c.scheduled && !c.gone {
		c.scheduled = true
		c.set.work = append(c.set.work, c)
	}
}

// startWaiting makes new messages of the stream schedule the consumer.
func (c *consumer) startWaiting() {
	if c.place < 0 && c.stream != nil {
		c.place = len(c.stream.waiting)
		c.stream.waiting = append(c.stream.waiting, c)
	}
}

func (c *consumer) stopWaiting() {
	if c.place < 0 {
		return
	}
	list := c.stream.waiting
	last := list[len(list)-1]
	list[c.place], last.place = last, c.place
	list[len(list)-1] = nil
	c.stream.waiting, c.place = list[:len(list)-1], -1
}

// runDue does the consumer's timed work and sets its next deadline.
func (c *consumer) runDue(now int64) {
	if c.gone {
		return
	}
	if c.delivering {
		c.overdue = true
		c.wakeAt(now + RetryDelay)
		return
	}
	c.runPauseDue(now)
	if c.push != nil {
		c.runPushDue(now)
	} else {
		c.runPinDue(now)
		c.expirePulls(now, false)
	}
	if c.removeUnused(now) {
		return
	}
	c.schedule()
}

// clockStep is the time between two ticks above which the log's clock counts as having jumped.
const clockStep = int64(time.Second)

// followClock restarts the inactivity of all consumers after the log's clock has jumped forward,
// because no client could use the skipped time.
func (cs *Set) followClock(now int64) {
	if now-cs.ticked > clockStep {
		for _, c := range cs.byIncarnation { // the order of the map has no effect
			c.lastActive, c.lastDelivered = now, now
		}
	}
	cs.ticked = now
}

// removeUnused deletes the consumer if it has been unused for its inactivity threshold. It waits for
// unacknowledged deliveries until one ack wait after they are due again, because a client may work on
// a message for longer than its ack wait. It also waits for the copies of dead letters.
func (c *consumer) removeUnused(now int64) bool {
	threshold := c.threshold()
	if threshold == 0 {
		return false
	}
	awaitsRight := c.push != nil && c.push.forbidden && c.machine.RelaysInto() != nil // its receiver is still there
	if c.pulls.len > 0 || c.push != nil && c.push.active || awaitsRight || c.machine.DeadLetters().Waiting > 0 {
		c.lastActive = now
	}
	until := later(c.lastActive, threshold)
	if _, unacked := c.machine.Backlog(); unacked == 0 {
		c.lastDue = 0
	} else if c.push == nil && now >= until {
		c.lastDue = max(c.lastDue, c.machine.LastDue())
		until = later(later(max(c.lastDelivered, c.lastDue), c.longestAckWait()), threshold)
	}
	if now < until {
		c.wakeAt(min(until, later(now, threshold))) // the deliveries may be settled sooner
		return false
	}
	if c.set.local != nil {
		c.set.local.Unused(c.machine)
		return true
	}
	if c.set.Batcher.Decided(c.removedIn) {
		c.set.Logger.Info("inactive consumer removed", "stream", c.machine.Stream().Name(), "consumer", c.machine.Name())
		c.set.Batcher.MakeRoom(frontend.CommandOverhead)
		c.set.Batcher.Builder().RemoveInactive(c.machine.Incarnation())
		c.removedIn = c.set.Batcher.OpenNumber()
	}
	c.wakeAt(later(now, threshold)) // try again in case the command is lost
	return true
}

func (c *consumer) longestAckWait() int64 {
	config := c.config()
	wait := config.AckWait
	for _, backoff := range config.BackOff {
		wait = max(wait, backoff)
	}
	return int64(wait)
}
