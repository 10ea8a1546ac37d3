package frontend

import (
	"holdfast/internal/buffers"
	"holdfast/node/machine"
)

// Admission decides for one front end whether the queue, the disks and the memory budget can
// take another command. All front ends of a Queue share these three.
type Admission struct {
	batcher *Batcher
	queue   *Queue

	// Who asks for memory; see ledger.go.
	owner       MemoryOwner
	stream      *machine.Stream
	clientBytes int64
}

// Admission returns the Admission that charges commands to this Batcher's open batch.
func (b *Batcher) Admission() Admission { return Admission{batcher: b, queue: b.queue} }

// DefaultMaxQueued is the default and the largest derived value of BatcherOptions.MaxQueued.
const DefaultMaxQueued = buffers.MaxPublishes

// Overloaded reports whether the queue can take no further publish of a client.
func (a Admission) Overloaded() bool {
	return a.QueueFull() && (a.batcher.queuedCommands > buffers.BurstMessages || a.queue.queuedBytes/buffers.Burst > a.batcher.options.MaxQueued)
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

// HasDiskFor reports whether there is any space for the messages that a source or mirror copies into a stream. See TakeDiskFor.
// It is no small writer: it loses nothing by waiting, and its backlog would take the space of those that cannot wait.
func (a Admission) HasDiskFor(s *machine.Stream) bool {
	return a.queue.freeDisk > 0 || (a.queue.turnoverDisk > 0 && s.TurnsOver(0))
}

// ChargeDisk counts bytes as used until the next [Queue.Admit].
func (a Admission) ChargeDisk(bytes int64) {
	a.queue.freeDisk -= bytes
	a.queue.turnoverDisk -= bytes
	a.queue.reserve.spare -= bytes
	a.queue.memory.unstored += bytes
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
// Any other stream may be a small writer.
func (a Admission) TakeDiskFor(s *machine.Stream, bytes int64) bool {
	if a.TakeDisk(bytes) {
		return true
	}
	if !s.TurnsOver(bytes) {
		return a.TakeSmall(s, bytes)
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

// TakeDiskToCopy charges the bytes of a copy if they fit, and reports whether they do. A copy that frees its original may use
// the space of [Queue.AdmitTurnover].
func (a Admission) TakeDiskToCopy(bytes int64, frees bool) bool {
	if bytes > a.queue.freeDisk && (!frees || bytes > a.queue.turnoverDisk) {
		return false
	}
	a.ChargeDisk(bytes)
	return true
}
