package consume

// A push consumer may deliver to a subject of another stream. That stream stores each message under
// its original subject. The NATS server does not return a leaf connection's own messages, so they go
// through the account's outbox.

// SubscribedLocally reports whether a fetcher or a stream of this front end subscribes to exactly that
// subject. As with the NATS server, a stream with a matching wildcard does not make a push consumer
// deliver.
func (cs *Set) SubscribedLocally(subject string) bool {
	return cs.peers.FetcherListens(subject) || cs.peers.StreamListens(subject)
}

// holdRelay reports whether the outbox, the queue, the disks or the memory cannot take the deliveries
// that a stream would store. If so, it arranges for the consumer to run again.
func (c *consumer) holdRelay(now int64) bool {
	into := c.machine.RelaysInto()
	if into == nil {
		return false
	}
	admission := c.set.Admission
	if !c.set.Account.Outbox().Behind() && !admission.QueueHalfFull() && admission.FreeDisk() > 0 && !admission.MemoryFull(into) {
		return false
	}
	c.retryAt = now + RetryDelay
	c.wakeAt(c.retryAt)
	return true
}
