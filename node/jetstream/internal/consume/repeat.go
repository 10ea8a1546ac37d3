package consume

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
)

// Without acknowledgements the log says that a message is delivered before it leaves, and
// the end of a leader can keep it from its client. Ordered consumers notice that by the
// consumer sequence of the next message; those with a deliver subject also by that of the
// next heartbeat. Pull requests have no such heartbeat, and there may be no message for long.
// So the next leader sends them the last one again: who missed only that one takes it, and
// everybody else finds it out of order, and asks for what follows the messages that came.

// repeatedFor: what was delivered longer before the end of the log has left.
const repeatedFor = int64(2 * time.Second)

// doubtfulSeq returns the next consumer sequence if the consumer is an ordered one and the
// delivery before it may not have left, otherwise 0. Clients ask for ordered consumers with
// neither acknowledgements nor a durable name, and with one replica.
func (cs *Set) doubtfulSeq(c *machine.Consumer) uint64 {
	config := c.Config()
	if config.AckPolicy != server.AckNone || config.Durable != "" || config.Replicas != 1 || !cs.mayBeUnsent(c) {
		return 0
	}
	return c.NextSeq()
}

// mayBeUnsent reports whether the last delivery of a consumer may not have left.
func (cs *Set) mayBeUnsent(c *machine.Consumer) bool {
	last := c.State().Delivered.Last
	return last != nil && cs.machine.Stamp()-last.UnixNano() <= repeatedFor
}

// repeatLast sends the last delivery again if it may not have left, once somebody listens.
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
