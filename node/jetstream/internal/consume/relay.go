package consume

import "holdfast/node/machine"

// A push consumer may deliver to a subject of another stream, which stores what
// comes, under the subject that it was first published to. A leaf does not get back
// what it sends, so the message takes the way of a publish from here.

// relay is the stream that stores what a push consumer delivers.
type relay struct {
	into *machine.Stream // nil for none
	at   uint64          // Door.matching when that was looked up
}

// SubscribedLocally reports whether this door listens to exactly that subject: one of its
// feeds, or a stream. A stream with wildcards makes no push consumer deliver, as with
// the NATS server.
func (cs *Set) SubscribedLocally(subject string) bool {
	return cs.sources.Listens(subject) || cs.publisher.Subscribes(subject)
}

// relayedInto returns the stream that stores what a push consumer delivers, or nil. A
// stream never stores its own deliveries: that would have no end. Such a consumer is
// refused, but the stream may have got the subject later.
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

// holdRelay reports that there is no room to store what the consumer would deliver,
// and has seen to it that it is looked at again.
func (c *consumer) holdRelay(now int64) bool {
	if c.relayedInto() == nil || !c.set.admission.QueueHalfFull() && c.set.admission.FreeDisk() > 0 && !c.set.admission.MemoryFull() {
		return false
	}
	c.retryAt = now + RetryDelay
	c.wakeAt(c.retryAt)
	return true
}
