package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// Without acks, the log records a delivery before the message is sent, so a failing leader can lose
// the message. An ordered consumer notices the gap by the consumer sequence of the next message, which may
// take long. A heartbeat does not help: that of a pull request has no sequence, and nats.js ends a
// listing at that of a watcher. So the next leader sends the last delivery again. A client that missed only
// this message accepts it. Any other client finds it out of order, and asks for the messages after the
// last one that it got. The watchers of nats.go are the exception; see repeatToWatcher.

// repeatedFor is how long before the end of the log a delivery may still be unsent.
const repeatedFor = int64(2 * time.Second)

// doubtfulSeq returns the next consumer sequence of an ordered consumer whose last delivery may be
// unsent, and otherwise 0. Clients create ordered consumers without acks, without a durable name, and
// with one replica.
func (cs *Set) doubtfulSeq(c *machine.Consumer) uint64 {
	config := c.Config()
	if config.AckPolicy != server.AckNone || config.Durable != "" || config.Replicas != 1 || !cs.mayBeUnsent(c) {
		return 0
	}
	return c.NextSeq()
}

// mayBeUnsent reports whether the previous leader may have failed to send the last delivery of a
// consumer.
func (cs *Set) mayBeUnsent(c *machine.Consumer) bool {
	last := c.State().Delivered.Last
	return last != nil && cs.Machine.Date(cs.Machine.Stamp())-last.UnixNano() <= repeatedFor
}

// repeatLast sends a possibly unsent last delivery again, as soon as a client listens.
func (c *consumer) repeatLast(timestamp int64) {
	if c.doubtful != c.machine.NextSeq() {
		return
	}
	target := c.nextServed(timestamp)
	if target == nil {
		return
	}
	c.doubtful = 0
	if last, ok := c.machine.LastDelivery(); ok {
		c.delivered(target, false, &machine.Result{Deliveries: []machine.Delivery{last}})
	}
}

// repeatToWatcher sends a possibly unsent last delivery in place of a heartbeat, and reports whether it has.
// The watchers of nats.go, which ask for memory storage, get the heartbeat. A needless repeat would make them replace their
// consumer, and they give up for good if a limit refuses the new one.
func (c *consumer) repeatToWatcher(now int64) bool {
	if config := c.config(); c.doubtful != c.machine.NextSeq() || !IsOrderedPush(config) || config.MemoryStorage {
		return false
	}
	c.doubtful = 0
	last, exists := c.machine.LastDelivery()
	return exists && c.sendOne(nil, &last, now)
}
