package mqtt

import (
	"math"
	"slices"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
)

// This file keeps the queues of feature.SharedQueues within their limits.

const (
	privateMemory = mqttlog.DeliveryMemory + mqttlog.MessageMemory
	// leastWindow is the window that a connection gets while the memory for windows is used up.
	leastWindow = 8
)

// hasSpace reports whether the window takes another message of the session. A delivery is much larger than its share of a list,
// so a fleet that returns at once must not turn all its backlogs into windows.
func (s *Session) hasSpace() bool {
	if !s.Connected || len(s.window) >= s.windowLimit {
		return false
	}
	r := s.registry
	if s.Bridge != nil {
		return !s.IsBlockedByRefusals()
	}
	return len(s.window) < leastWindow || !r.shares() || r.inWindows*privateMemory < r.Limits.Memory/4
}

// Usage is the RAM of an account's sessions, in bytes. It is the same at all members.
type Usage struct{ Sessions, Subscriptions, Queues uint64 }

// Usage returns zeros if r is nil.
func (r *Registry) Usage() Usage {
	if r == nil {
		return Usage{}
	}
	return Usage{Sessions: uint64(r.sessionMemory), Subscriptions: uint64(r.subscriptionMemory), Queues: r.used().memory}
}

// UsageOfAll returns the sums over all accounts, and their number.
func (r *Registry) UsageOfAll() (sum Usage, accounts int) {
	for _, other := range r.all.byName {
		one := other.Usage()
		sum.Sessions += one.Sessions
		sum.Subscriptions += one.Subscriptions
		sum.Queues += one.Queues
	}
	return sum, len(r.all.byName)
}

// space is what queues take in RAM and in the queue stream.
type space struct{ memory, bytes uint64 }

func (r *Registry) used() space {
	used := space{memory: uint64(r.listMemory) + r.deliveryMemory()}
	if stored := r.all.streams.Messages(r.QueueStream); stored != nil {
		subjects := stored.Subjects()
		used.memory += stored.Count()*indexMemory + uint64(subjects.Len())*subjectMemory + 2*uint64(subjects.NameBytes())
		used.bytes = stored.Bytes()
	}
	return used
}

func (r *Registry) deliveryMemory() uint64 {
	return r.queued*mqttlog.DeliveryMemory + min(r.queued, r.all.heldCount)*mqttlog.MessageMemory
}

func spaceOf(listed tally) space {
	return space{listed.messages * (entryMemory + indexMemory), listed.bytes}
}

// privateSpace leaves out the entries of the spans.
func (q *queue) privateSpace() space {
	return space{q.count*privateMemory + uint64(len(q.spans))*spanMemory, q.private().bytes}
}

// backlog returns the space that the queue would take if it shared nothing.
func (q *queue) backlog() space {
	private, listed := q.privateSpace(), spaceOf(q.spanned())
	return space{private.memory + listed.memory, private.bytes + listed.bytes}
}

// enforceLimit follows a new private delivery.
func (q *queue) enforceLimit() {
	switch limits := &q.registry.Limits; {
	case !limits.AreShared():
		q.shrink(limits.SessionMessages, limits.SessionBytes)
	case q.private().messages+q.counted.messages+q.credit > q.maxMessages(limits):
		q.revokeCredit()
		q.shrinkIfFull(0)
	}
}

// shrinkIfFull takes a queue that is beyond its limit down to a batch below it.
func (q *queue) shrinkIfFull(batch uint64) {
	limit := q.maxMessages(&q.registry.Limits)
	if q.Messages() > limit {
		q.registry.all.Settle()
	}
	if q.Messages() > limit {
		q.shrink(limit-batch, math.MaxUint64)
	}
}

// enforceTotals shortens queues while all together exceed a limit.
func (r *Registry) enforceTotals() {
	if !r.shares() {
		r.enforceTotalsAtLevel8()
		return
	}
	used := r.used()
	if used.bytes > r.Limits.Bytes {
		r.free(r.Limits.Bytes, func(s space) uint64 { return s.bytes })
	}
	if used.memory > r.Limits.Memory {
		r.free(r.Limits.Memory, func(s space) uint64 { return s.memory })
	}
}

// free takes the oldest messages from the largest backlogs. Connected clients lose nothing while they need at most half of the
// limit. Beyond that they rank like the absent ones, or one stalled client would empty the queue of every sleeping device.
func (r *Registry) free(limit uint64, of func(space) uint64) {
	r.all.Settle()
	for r.sweep.isDue() && of(r.used()) > limit { // no queue must lose a message to one that nobody needs
		r.sweepStep()
	}
	if of(r.used()) <= limit {
		return
	}
	queues := r.queues()
	// A repeated entry takes memory, but no bytes of the queue stream.
	judgesRepeats := r.all.Level() >= feature.RepeatedLists && of(space{memory: entryMemory}) > 0
	for of(r.used()) > reduced(limit) {
		queues = slices.DeleteFunc(queues, func(q *queue) bool { return of(q.backlog()) == 0 })
		if len(queues) == 0 {
			return // no queue refers to the rest of the stream
		}
		candidates := beforeBridges(queues, limit, of)
		losers := slices.DeleteFunc(slices.Clone(candidates), (*queue).isConnected)
		if len(losers) == 0 || r.connectedNeedMuch(queues, limit, of) {
			losers = candidates
		}
		var largest uint64
		for _, q := range losers {
			largest = max(largest, of(q.backlog()))
		}
		hasDropped := r.dropRefused(largest, reduced(limit), of)
		if hasDropped {
			continue
		}
		if judgesRepeats {
			if most := mostRepeated(losers, limit/uint64(len(queues)), largest); most != nil {
				most.shorten()
				continue
			}
		}
		for _, q := range losers {
			if of(q.backlog()) > reduced(largest) {
				q.shrink(reduced(q.Messages()), math.MaxUint64)
			}
		}
	}
}

// connectedNeedMuch reports whether the connected queues take more than half of a limit. It counts each list once. The subjects
// and the blocks belong to no queue, so it divides the used space in the ratio of the backlogs.
func (r *Registry) connectedNeedMuch(queues []*queue, limit uint64, of func(space) uint64) bool {
	sum := func(counts func(*queue) bool) (total uint64) {
		longest := map[*list]uint64{}
		for _, q := range queues {
			if !counts(q) {
				continue
			}
			total += of(q.privateSpace())
			for _, sp := range q.spans {
				longest[sp.list] = max(longest[sp.list], of(spaceOf(sp.size())))
			}
		}
		for _, size := range longest {
			total += size
		}
		return total
	}
	const parts = 1024
	connected := sum((*queue).isConnected)
	if connected == 0 {
		return false
	}
	share := connected * parts / sum(func(*queue) bool { return true })
	return max(connected, of(r.used())*share/parts) > limit/2
}

func (q *queue) isConnected() bool {
	if q.session != nil {
		return q.session.Connected
	}
	_, isAbsent := q.group.AbsentSince()
	return !isAbsent
}
