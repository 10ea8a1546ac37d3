package frontend

import (
	"math"

	"holdfast/node/machine"
)

// One inequality decides whether an owner may add n bytes to the memory:
//
//	used + n <= limit + headroom[purpose] + max(credit[purpose] - held[owner], 0)
//
// So the largest owner stops first, and each takes at most half of the credit that is left. ledger.go has used and held.
// Reads, acks, deletes and purges never ask. memory_model_test.go in the packages broker and jetstream checks the result.

// MemoryBudget bounds the RAM of the replicated state, as machine.Memory estimates it, and of the connections and watchers.
// Limit stops large owners. Reserve and Credit say how far other commands may go beyond it; see Purpose.
type MemoryBudget struct {
	Limit, Reserve int64 // bytes
	// Refusing makes the state count as having reached Limit.
	Refusing bool
	Credit   int64 // bytes
	// StoreInRAM says that the stored bytes of a stream are memory too.
	StoreInRAM bool
	// Whole is Limit with the bytes of a store in RAM.
	Whole int64
}

// Purpose says why a command needs memory.
type Purpose int

// The figures are the MiB beyond the limit at which a large and a small owner stop, on a node with 512 MiB.
const (
	ForGrowth     Purpose = iota //  0, 40: a new message, key or stream
	ForQueueing                  // 20, 60: a message for MQTT queues in RAM, which may or may not displace an old one
	ForConsumer                  // 30, 40: a new consumer
	ForReplacing                 // 10, 50: a command that leaves the state about as large, such as an overwrite
	ForClient                    // 30, 50: a watcher, a session or a stored filter
	ForDelivering                // 20, 60
	ForConnection                // 30, 60: an MQTT connection, or one of its filters
	ForReturning                 // 32, 62: a connection to a stored session
	ForGivingUp                  // 30, 70: messages that reach their delivery limit
	purposes
)

// allowance is the row of one Purpose, in bytes.
type allowance struct{ headroom, credit int64 }

func (b *MemoryBudget) allowances() [purposes]allowance {
	half := b.Reserve / 2
	// Any fleet uses up the credit that its clients share. So they get more headroom, but less than a small stream's credit.
	ofClients := func(usual, margin int64) allowance {
		headroom := max(usual, min((b.Reserve+b.Credit)/2, b.Credit))
		return allowance{headroom + margin, usual + b.Credit - headroom}
	}
	return [purposes]allowance{
		ForGrowth:     {0, b.Credit},
		ForQueueing:   {b.Credit / 2, b.Credit},
		ForConsumer:   ofClients(0, 0),
		ForReplacing:  {half, b.Credit},
		ForClient:     ofClients(half, 0),
		ForDelivering: {2 * half, b.Credit},
		ForConnection: ofClients(2*half, 0),
		// A full fleet has nothing to spare for the entries and the wills of its own reconnects.
		ForReturning: ofClients(2*half, min(b.Reserve/8, 2<<20)),
		ForGivingUp:  {3 * half, b.Credit},
	}
}

// AdmitMemory sets the memory budget until the next call. Before the first call there is no bound.
func (q *Queue) AdmitMemory(budget MemoryBudget) {
	l := &q.memory
	l.budget, l.allowances, l.limited = budget, budget.allowances(), true
	l.counted, l.unstored = 0, 0
	for _, b := range q.batchers {
		l.unstored += b.UnwrittenBytes()
	}
}

// MemoryLimit returns MemoryBudget.Limit, or math.MaxInt64 without a budget.
func (q *Queue) MemoryLimit() int64 {
	if !q.memory.limited {
		return math.MaxInt64
	}
	return q.memory.budget.Limit
}

// WholeMemoryBudget returns the budget in bytes, of which MemoryLimit lacks the size of a store in RAM. It is 0 without a budget.
func (q *Queue) WholeMemoryBudget() (bytes int64, isStoreInRAM bool) {
	return q.memory.budget.Whole, q.memory.budget.StoreInRAM
}

// MemoryLimited reports whether there is a memory budget.
func (a Admission) MemoryLimited() bool { return a.queue.memory.limited }

// FreeMemory returns how many bytes the owner may add for a purpose. It can be negative.
func (a Admission) FreeMemory(purpose Purpose) int64 {
	if !a.MemoryLimited() {
		return math.MaxInt64
	}
	l := a.ledger()
	held, ofClient := a.Held()
	beyondLimit := l.allowances[purpose].headroom + max(l.allowances[purpose].credit-held, 0)
	// A client leaves as much of that as it holds. Otherwise one leak would lock out all other clients of its kind.
	free := l.free + max(beyondLimit-ofClient, 0)
	if l.budget.StoreInRAM && purpose <= ForConsumer { // one burst of a large stream would take the whole credit
		free -= l.unstored
	}
	return free
}

// MemoryFull reports that a stream may not grow.
func (a Admission) MemoryFull(s *machine.Stream) bool {
	return a.For(Messages, s).FreeMemory(ForGrowth) <= 0
}

// TakeMemory charges bytes if they fit, and reports whether they do. 0 always fits.
func (a Admission) TakeMemory(bytes int64, purpose Purpose) bool {
	if bytes > 0 && bytes > a.FreeMemory(purpose) {
		return false
	}
	a.ChargeMemory(bytes)
	return true
}

// MessageMemory returns how many bytes a message adds to the state of a stream at most.
func MessageMemory(s *machine.Stream, subject, header []byte) int64 {
	return machine.MessageMemory(len(subject), len(header), s.ConsumerCount())
}

// TakeMessageMemory is TakeMemory for a message. subject is the one under which it is stored.
func (a Admission) TakeMessageMemory(s *machine.Stream, subject, header []byte) bool {
	bytes := MessageMemory(s, subject, header)
	return a.For(Messages, s).TakeMemory(bytes, ForGrowth) ||
		machine.Replaces(s, subject, header) && a.For(Nobody, nil).TakeMemory(bytes, ForReplacing)
}
