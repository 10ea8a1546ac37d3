package frontend

import (
	"math"

	"holdfast/node/machine"
)

// MemoryBudget bounds the RAM of the replicated state, as machine.Memory estimates it.
//
// Beyond Limit, new messages, streams and consumers are refused, and mirrors, sources and
// schedules wait. Commands that leave the state about as large as it is, such as overwrites, may
// use the first half of Reserve. Deliveries may use all of it. Beyond that a consumer still gets a
// few messages at a time, so it can drain its stream. Reads, acknowledgements, deletes and purges
// are never refused. Small holders may exceed each of these thresholds by up to Credit.
type MemoryBudget struct {
	Limit, Reserve int64 // bytes
	// Refusing makes the state count as having reached Limit.
	Refusing bool
	Credit   int64 // bytes
	// StoreInRAM says that the stored bytes of a stream are memory too.
	StoreInRAM bool
}

// memoryGate tracks the part of the MemoryBudget that is not taken by the state or by unapplied
// commands of any account. Each batch records the worst case that was charged for it. Once the
// batch is applied, the machine's estimate replaces that charge.
type memoryGate struct {
	budget   MemoryBudget
	limited  bool
	free     int64  // bytes up to the limit; negative while the reserve is in use
	readers  int64  // bytes of the consumers outside the log; see ChargeReaders
	expected int64  // see ExpectReaders
	counted  uint64 // one more than the applied index at which free was computed; 0 for never

	unstored int64                            // bytes of admitted messages that the store lacked when the budget was set
	watchers map[machine.Incarnation]watchers // by stream
}

// Purpose is the kind of a command. Its value is how many halves of the reserve it may use.
type Purpose int64

// The purposes of commands; see MemoryBudget.
const (
	ForGrowth Purpose = iota
	ForReplacing
	ForDelivering
	ForGivingUp // messages that reach their delivery limit; this goes beyond the reserve
)

// MemoryLimited reports whether there is a memory budget.
func (a Admission) MemoryLimited() bool { return a.queue.memory.limited }

// FreeMemory returns how many bytes commands of that purpose may add. It can be negative.
func (a Admission) FreeMemory(purpose Purpose) int64 {
	g, m := &a.queue.memory, a.batcher.options.Machine
	if !g.limited {
		return math.MaxInt64
	}
	if applied := m.Applied(); g.counted != applied+1 {
		g.counted, g.free = applied+1, g.budget.Limit-m.Memory()-g.readers
		if g.budget.Refusing {
			g.free = min(g.free, 0)
		}
		for _, b := range a.queue.batchers {
			g.free -= b.unappliedMemory(applied)
		}
	}
	free := g.free + a.holding.threshold(purpose, g.budget.Reserve)
	if g.budget.StoreInRAM && purpose == ForGrowth { // one burst of a large stream would take the whole credit
		free -= g.unstored
	}
	return free
}

// unappliedMemory returns the charges of the batches that the machine has not applied.
func (b *Batcher) unappliedMemory(applied uint64) int64 {
	if b.builder.Slots() == 0 { // the charged commands were refused for another reason
		b.open.memory = 0
	}
	bytes := b.open.memory
	for _, p := range b.closed {
		bytes += p.memory
	}
	for _, p := range b.inFlight {
		if p.index > applied {
			bytes += p.memory
		}
	}
	return bytes
}

// MemoryFull reports that the holder may not grow.
func (a Admission) MemoryFull() bool { return a.FreeMemory(ForGrowth) <= 0 }

// ChargeMemory counts bytes for a command of the open batch.
func (a Admission) ChargeMemory(bytes int64) {
	a.queue.memory.free -= bytes
	a.batcher.open.memory += bytes
}

// ChargeReaders counts the bytes of consumers that live outside the log as part of the state. Negative bytes
// release them. It works in any role.
func (a Admission) ChargeReaders(bytes int64) {
	a.queue.memory.readers += bytes
	a.queue.memory.free -= bytes
}

// ExpectReaders announces bytes that ChargeReaders may soon get. Negative bytes withdraw them. The free memory does not change.
func (a Admission) ExpectReaders(bytes int64) { a.queue.memory.expected += bytes }

// ExpectedMemory returns the sum of ExpectReaders over all front ends.
func (a Admission) ExpectedMemory() int64 { return a.queue.memory.expected }

// MemoryLimit returns MemoryBudget.Limit, or math.MaxInt64 without a budget.
func (q *Queue) MemoryLimit() int64 {
	if !q.memory.limited {
		return math.MaxInt64
	}
	return q.memory.budget.Limit
}

// ReaderMemory returns the sum of [Admission.ChargeReaders] over all front ends.
func (q *Queue) ReaderMemory() int64 { return q.memory.readers }

// TakeMemory charges bytes if they fit, and reports whether they do.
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
	if a.ForStream(s).TakeMemory(bytes, ForGrowth) {
		return true
	}
	return machine.Replaces(s, subject, header) && a.WithFullCredit().TakeMemory(bytes, ForReplacing)
}
