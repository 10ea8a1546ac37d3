package consume

import (
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/frontend"
	"holdfast/node/internal/heap"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

const (
	// maxDeliver bounds what one Deliver command hands out.
	MaxDeliverMessages = 4096
	MaxDeliverBytes    = 4 << 20
	// RetryDelay is the wait after a Deliver that handed out nothing.
	RetryDelay = int64(20 * time.Millisecond)
	// giveUpInterval is how often, at most, messages that were delivered as often
	// as they may be are given up where nobody waits for it.
	giveUpInterval = int64(time.Second)
	// pullSlack is added to the inactivity threshold of pull consumers, for clients
	// that ask again after just that time. JetStream adds 0.1 to 1 s.
	pullSlack = int64(500 * time.Millisecond)
)

// consumer is what the door keeps of a consumer while it leads.
type consumer struct {
	machine *machine.Consumer
	set     *Set
	stream  *Stream
	key     string // stream.consumer
	// replyPrefix begins the reply subjects of its deliveries:
	// $JS.ACK.<stream>.<consumer>.
	replyPrefix []byte

	pulls pullQueue
	pin   pin
	push  *push // nil for a pull consumer
	pace  *pace // nil when it delivers as fast as it can

	// portion is how many messages a Deliver may hand out; see adaptPortion.
	portion int
	// delivering: a Deliver is in a batch. There is at most one, and pull
	// requests do not expire meanwhile, so that what it hands out is taken.
	delivering bool
	overdue    bool  // a deadline came meanwhile
	scheduled  bool  // is in Door.work
	isStalled  bool  // is in Door.stalled
	gone       bool  // deleted; whoever still points here leaves it alone
	badDelay   bool  // it was told that the delay of a negative acknowledgement cannot be read
	place      int   // index in stream.waiting, -1 for none
	retryAt    int64 // no Deliver before this time
	// pausedUntil is the time before which nothing is delivered; 0: not paused.
	pausedUntil int64
	giveUpAt    int64  // no giving up before this time
	misses      int    // guessed deliveries in a row that found nothing
	removedIn   uint64 // number of the last batch that removes it, as nobody uses it
	// doubtful: while the next consumer sequence is this one, the delivery before it may
	// not have left; see repeat.go.
	doubtful uint64

	sample   int           // percentage of acks that are told of
	acks     []machine.Ack // for the next batch
	replies  []byte        // reply subjects of those acks; see appendReply
	gathered bool          // is in Door.acked

	lastActive    int64 // a request, delivery or ack
	lastDelivered int64
	deadline      int64 // in Door.deadlines
	heapPosition  heap.Position
}

// Open begins to serve a consumer.
func (cs *Set) Open(m *machine.Consumer, now int64) {
	key := m.Stream().Name() + "." + m.Name()
	c := &consumer{
		machine:     m,
		set:         cs,
		stream:      cs.streams[m.Stream().Incarnation()],
		key:         key,
		replyPrefix: []byte(wire.AckPrefix + key + "."),
		portion:     firstPortion,
		place:       -1,
		lastActive:  now,
		doubtful:    cs.doubtfulSeq(m),
	}
	c.lastDelivered = now
	cs.byIncarnation[m.Incarnation()] = c
	cs.byName[key] = c
	cs.Update(m, now)
	if c.fillsRetained() && cs.mayBeUnsent(m) {
		c.restart()
	}
}

// Update follows a change of the configuration.
func (cs *Set) Update(m *machine.Consumer, now int64) {
	c := cs.byIncarnation[m.Incarnation()]
	if c == nil {
		return
	}
	c.machine = m
	c.updatePush(now)
	c.updatePace(now)
	c.updatePause(now)
	c.sample, _ = strconv.Atoi(strings.TrimSuffix(c.config().SampleFrequency, "%")) // checked; empty is 0
	if c.config().PriorityPolicy != server.PriorityPinnedClient {
		c.pin = pin{}
	}
	c.lastActive = now
	if threshold := c.threshold(); threshold > 0 {
		c.wakeAt(later(now, threshold))
	}
	c.schedule()
}

// Close forgets a consumer that is gone and tells those who wait.
func (cs *Set) Close(m *machine.Consumer) {
	c := cs.byIncarnation[m.Incarnation()]
	if c == nil {
		return
	}
	c.releaseQueue(wire.StatusConsumerDeleted)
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

// threshold is how long the consumer may be unused, in nanoseconds; 0 for ever.
func (c *consumer) threshold() int64 {
	threshold := int64(max(c.config().InactiveThreshold, 0))
	switch {
	case threshold > 0 && c.push == nil:
		return later(threshold, pullSlack)
	case threshold > 0 && c.fillsRetained():
		return max(threshold, retainedThreshold)
	}
	return threshold
}

// full reports that the consumer has as many messages pending as it may.
func (c *consumer) full() bool {
	config := c.config()
	_, unacked := c.machine.Backlog()
	return config.AckPolicy != server.AckNone && config.MaxAckPending > 0 && unacked >= config.MaxAckPending
}

// schedule asks for the consumer to be looked at before the next flush.
func (c *consumer) schedule() {
	if !c.scheduled && !c.gone {
		c.scheduled = true
		c.set.work = append(c.set.work, c)
	}
}

// startWaiting has the consumer looked at when its stream gets messages.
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

// runDue does what is due for a consumer and sets its next deadline.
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

// clockStep is the least by which the time has to move from one tick to the next for
// the log's clock to count as having stepped.
const clockStep = int64(time.Second)

// followClock begins the inactivity of all consumers anew when the log's clock has
// stepped forward: the time that it left out nobody could use.
func (cs *Set) followClock(now int64) {
	if now-cs.ticked > clockStep {
		for _, c := range cs.byIncarnation { // the order does not show
			c.lastActive, c.lastDelivered = now, now
		}
	}
	cs.ticked = now
}

// removeUnused deletes a consumer that nobody has used for its inactivity
// threshold. Deliveries that may still be acknowledged are waited for, until an ack wait
// after they are due again: a client may work on one for longer than its ack wait.
func (c *consumer) removeUnused(now int64) bool {
	threshold := c.threshold()
	if threshold == 0 {
		return false
	}
	if c.pulls.len > 0 || c.push != nil && c.push.active {
		c.lastActive = now
	}
	until := later(c.lastActive, threshold)
	if _, unacked := c.machine.Backlog(); unacked > 0 && c.push == nil && now >= until {
		until = later(later(max(c.lastDelivered, c.machine.LastDue()), c.longestAckWait()), threshold)
	}
	if now < until {
		c.wakeAt(until)
		return false
	}
	if c.set.batcher.Decided(c.removedIn) {
		c.set.logger.Info("unused consumer removed", "stream", c.machine.Stream().Name(), "consumer", c.machine.Name())
		c.set.batcher.MakeRoom(frontend.CommandOverhead)
		c.set.batcher.Builder().DeleteConsumer(c.machine.Incarnation())
		c.set.batcher.NoWaiter()
		c.removedIn = c.set.batcher.OpenNumber()
	}
	c.wakeAt(later(now, threshold)) // again, should the command be lost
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
