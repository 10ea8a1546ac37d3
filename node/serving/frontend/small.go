package frontend

import (
	"strings"

	"holdfast/node/machine"
)

// One stream without limits must not stop all others. So the small writers of a full store share a sixteenth of its reserve.
// A stream, the retained messages or the MQTT queues are small while they stay below that sixteenth. The overwrite of a key
// always is. An object store never is, because its clients do not wait for their chunks, so a refusal leaves half an upload.

// freeForSmall returns the bytes that are left of the small writers' part. It can be negative.
func (a Admission) freeForSmall() int64 {
	// The reserve of a RAM disk may be far from its end when the memory is used up. The space for turnover knows both.
	return min(a.FreeReserve(forSmall), a.queue.turnoverDisk)
}

// freeWhileSmall returns the bytes that a stream may add as a small writer. It can be negative. s may be nil.
func (a Admission) freeWhileSmall(s *machine.Stream) int64 {
	if s == nil || strings.HasPrefix(s.Name(), "OBJ_") {
		return 0
	}
	_, stored := s.Size()
	return min(a.ReserveBytes()/16*int64(forSmall)-int64(stored), a.freeForSmall())
}

// FreeDiskFor is FreeDisk for the messages of one stream, which may be a small writer.
func (a Admission) FreeDiskFor(s *machine.Stream) int64 {
	return max(a.FreeDisk(), a.freeWhileSmall(s))
}

// TakeSmall charges the bytes of a message if its stream is a small writer and they fit. It reports whether it has. s may be nil.
func (a Admission) TakeSmall(s *machine.Stream, bytes int64) bool {
	return bytes <= a.freeWhileSmall(s) && a.TakeReserve(bytes, forSmall)
}

// TakeOverwrite is TakeSmall for the new value of a key that exists, in a bucket of any size.
func (a Admission) TakeOverwrite(bytes int64) bool {
	return bytes <= a.freeForSmall() && a.TakeReserve(bytes, forSmall)
}
