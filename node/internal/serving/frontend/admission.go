package frontend

import (
	"math"

	"holdfast/node/machine"
)

// Admission decides for one front end whether the queue, the disks and the memory budget can
// take another command. All front ends of a Queue share these three.
type Admission struct {
	batcher *Batcher
	queue   *Queue
}

// Admission returns the Admission that charges commands to this Batcher's open batch.
func (b *Batcher) Admission() Admission { return Admission{b, b.queue} }

// A publisher of large messages may have many bytes in flight before it waits. nats.go puts an
// object with 4,000 chunks of 128 KiB outstanding (500 MiB), and gives up if one is refused.
// So the queue may be largeQueueFactor times as large while it has at most fewCommands commands.
const (
	fewCommands      = 8192
	largeQueueFactor = 10
)

// DefaultMaxQueued is the default and the largest derived value of BatcherOptions.MaxQueued.
const DefaultMaxQueued = 64 << 20

// MaxQueuedWithin returns BatcherOptions.MaxQueued for a process that may use memory bytes, so
// that the queue takes at most a quarter of them. It returns 0 for 0, which means unknown.
func MaxQueuedWithin(memory int64) int { return int(min(memory/4/largeQueueFactor, DefaultMaxQueued)) }

// Overloaded reports whether the queue can take no further publish of a client.
func (a Admission) Overloaded() bool {
	return a.QueueFull() && (a.batcher.queuedCommands > fewCommands || a.queue.queuedBytes/largeQueueFactor > a.batcher.options.MaxQueued)
}

// QueueFull reports whether more than MaxQueued bytes wait for the log.
func (a Admission) QueueFull() bool { return a.queuedBeyond(a.batcher.options.MaxQueued) }

// QueueHalfFull reports whether more than half of MaxQueued bytes wait for the log. Background
// work pauses then, and leaves the other half to clients.
func (a Admission) QueueHalfFull() bool { return a.queuedBeyond(a.batcher.options.MaxQueued / 2) }

// queuedBeyond reports whether all accounts together have queued more than bytes, and this
// account more than its share. The second condition keeps other accounts from shutting it out.
func (a Admission) queuedBeyond(bytes int) bool {
	return a.queue.queuedBytes > bytes && a.batcher.queuedBytes > bytes/len(a.queue.batchers)
}

// DiskBytes estimates the disk space of a message in the log and in the index. size is that of
// header and payload, and subject is the length of the subject.
func DiskBytes(size, subject int) int64 { return int64(size+size/8+subject) + 2*CommandOverhead }

// FreeDisk returns how many bytes new messages may still take. It can be negative.
func (a Admission) FreeDisk() int64 { return a.queue.freeDisk }

// HasDiskFor reports whether there is any space for new messages of a stream. See TakeDiskFor.
func (a Admission) HasDiskFor(s *machine.Stream) bool {
	return a.queue.freeDisk > 0 || (a.queue.turnoverDisk > 0 && s.TurnsOver(0))
}

// ChargeDisk counts bytes as used until the next [Queue.Admit].
func (a Admission) ChargeDisk(bytes int64) {
	a.queue.freeDisk -= bytes
	a.queue.turnoverDisk -= bytes
	a.queue.reserve.spare -= bytes
}

// TakeDisk charges bytes, whether they fit or not, and reports whether they fit. Refused bytes leave the
// space of [Queue.AdmitTurnover] alone, or the publishers of a refused stream would stop the rings.
func (a Admission) TakeDisk(bytes int64) bool {
	if bytes > a.queue.freeDisk {
		a.queue.freeDisk -= bytes
		return false
	}
	a.ChargeDisk(bytes)
	return true
}

// TakeDiskFor is TakeDisk for a message of a stream. A stream that discards an old message for it may use
// the space of [Queue.AdmitTurnover], because only new messages make it free the space of its old ones.
func (a Admission) TakeDiskFor(s *machine.Stream, bytes int64) bool {
	if a.TakeDisk(bytes) {
		return true
	}
	if !s.TurnsOver(bytes) {
		return false
	}
	a.queue.turnoverDisk -= bytes
	if a.queue.turnoverDisk < 0 {
		return false
	}
	a.queue.reserve.spare -= bytes
	return true
}

// Stage counts messages that the front end has accepted but keeps outside any batch, by their
// bytes in memory and their future bytes on disk. Negative values release them.
func (a Admission) Stage(bytes int, disk int64) {
	a.batcher.stagedBytes += bytes
	a.batcher.stagedDisk += disk
}

// StagedBytes returns the bytes that all front ends of the Queue have staged.
func (a Admission) StagedBytes() (bytes int) {
	for _, b := range a.queue.batchers {
		bytes += b.stagedBytes
	}
	return bytes
}

// MemoryBudget bounds the RAM of the replicated state, as machine.Memory estimates it.
//
// Beyond Limit, new messages, streams and consumers are refused, and mirrors, sources and
// schedules wait. Commands that leave the state about as large as it is, such as overwrites, may
// use the first half of Reserve. Deliveries may use all of it. Beyond that a consumer still gets a
// few messages at a time, so it can drain its stream. Reads, acknowledgements, deletes and purges
// are never refused.
type MemoryBudget struct {
	Limit, Reserve int64 // bytes
	// Refusing makes the state count as having reached Limit.
	Refusing bool
}

// memoryGate tracks the part of the MemoryBudget that is not taken by the state or by unapplied
// commands of any account. Each batch records the worst case that was charged for it. Once the
// batch is applied, the machine's estimate replaces that charge.
type memoryGate struct {
	budget  MemoryBudget
	limited bool
	free    int64  // bytes up to the limit; negative while the reserve is in use
	readers int64  // bytes of the consumers outside the log; see ChargeReaders
	counted uint64 // one more than the applied index at which free was computed; 0 for never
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
	return g.free + g.budget.Reserve/2*int64(purpose)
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

// MemoryFull reports that the state may not grow.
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
	return a.TakeMemory(bytes, ForGrowth) || machine.Replaces(s, subject, header) && a.TakeMemory(bytes, ForReplacing)
}

// TakeDiskToCopy charges the bytes of a copy if they fit, and reports whether they do. A copy that frees its original may use
// the space of [Queue.AdmitTurnover].
func (a Admission) TakeDiskToCopy(bytes int64, frees bool) bool {
	if bytes > a.queue.freeDisk && (!frees || bytes > a.queue.turnoverDisk) {
		return false
	}
	a.ChargeDisk(bytes)
	return true
}
