package broker

import (
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// The stored sessions and their subscriptions outlast their clients. So each kind has a share of the memory budget, for all
// accounts together. These are the divisors.
const (
	sessionShare      = 8
	subscriptionShare = 4
	// A session with few filters may exceed their share by up to this part of it, so that the largest sessions stop first.
	subscriptionCreditShare = 8
)

// share has the charges of the batches in flight, which the state lacks.
type share []batchCharge

type batchCharge struct{ batch, bytes uint64 }

// take charges bytes to the open batch, if they fit.
func (s *share) take(batcher *frontend.Batcher, bytes, used, limit uint64) (fits bool) {
	*s = slices.DeleteFunc(*s, func(c batchCharge) bool { return batcher.Decided(c.batch) })
	for _, c := range *s {
		used += c.bytes
	}
	if used+bytes > limit {
		return false
	}
	if len(*s) == 0 || (*s)[len(*s)-1].batch != batcher.OpenNumber() {
		*s = append(*s, batchCharge{batch: batcher.OpenNumber()})
	}
	(*s)[len(*s)-1].bytes += bytes
	return true
}

// takeSessionShare passes a connect that adds no lasting session. The old session may be nil.
func (l *leader) takeSessionShare(c *mqttlog.Command, size int, old *machine.MQTTSession) (fits bool) {
	if !l.sharesQueues() || c.Expiry == 0 || (old != nil && old.Durable) {
		return true
	}
	used, _ := l.registry().UsageOfAll()
	return l.newSessions.take(l.batcher, uint64(mqttlog.SessionMemory+size), used.Sessions, uint64(l.Queue.MemoryLimit()/sessionShare))
}

// takeSubscriptionShare passes a subscription that exists, or that ends with its connection. The session may be nil.
func (l *leader) takeSubscriptionShare(c *mqttlog.Command, bytes int64, s *machine.MQTTSession) (fits bool) {
	if !l.sharesQueues() || s == nil || !s.Durable || s.HasFilter(&c.Subscription) {
		return true
	}
	used, _ := l.registry().UsageOfAll()
	limit := l.Queue.MemoryLimit() / subscriptionShare
	credit := max(limit/subscriptionCreditShare-storedFilterMemory(s), 0)
	return l.newSubscriptions.take(l.batcher, uint64(bytes), used.Subscriptions, uint64(limit+credit))
}
