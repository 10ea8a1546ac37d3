package consume

import "holdfast/node/machine"

// A push consumer may deliver to a subject of another stream. That stream stores each message under
// its original subject. The NATS server does not return a leaf connection's own messages, so the
// consumer passes them to the Publisher directly.

// relay caches the stream that stores a push consumer's deliveries.
type relay struct {
	into *machine.Stream // nil for none
	at   uint64          // Publisher.Generation at the time of the lookup
}

// SubscribedLocally reports whether a fetcher or a stream of this front end subscribes to exactly that
// subject. As with the NATS server, a stream with a matching wildcard does not make a push consumer
// deliver.
func (cs *Set) SubscribedLocally(subject string) bool {
	return cs.sources.Listens(subject) || cs.publisher.Subscribes(subject)
}

// relayedInto returns the stream that stores a push consumer's deliveries, or nil. A stream never
// stores its own deliveries, which would loop for ever. The API refuses such a consumer, but the
// stream may have gained the subject later.
func (c *consumer) relayedInto() *machine.Stream {
	r := &c.push.relay
	if generation := c.set.publisher.Generation(); r.at != generation {
		*r = relay{into: c.set.account.Match(c.push.subject), at: generation}
		if r.into == c.machine.Stream() {
			r.into = nil
		}
	}
	return r.into
}

// holdRelay reports whether the queue, the disks or the memory cannot take the deliveries that a
// stream would store. If so, it arranges for the consumer to run again.
func (c *consumer) holdRelay(now int64) bool {
	if c.relayedInto() == nil || !c.set.admission.QueueHalfFull() && c.set.admission.FreeDisk() > 0 && !c.set.admission.MemoryFull() {
		return false
	}
	c.retryAt = now + RetryDelay
	c.wakeAt(c.retryAt)
	return true
}
