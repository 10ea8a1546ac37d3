package frontend

import "math"

// A full store still has its reserve, and each kind of command may use only a part of that. So no client can take the
// space that a purge, a delete or an ack needs. The parts overlap, because each is counted from the same end:
//
//	 1/16  small writers; see small.go
//	 2/16  ForHistory
//	 4/16  streams that turn over; see Admission.TakeDiskFor
//	 7/16  ForState
//	 9/16  ForPassing
//	10/16  compaction
//	  all  commands that free space, or that leave nothing behind and have a bounded size
//
// test/architecture/admission_test.go names the part of every kind of command.

// ReserveUse is a kind of command that may use the reserve. Its value is its part, in sixteenths.
type ReserveUse int64

const (
	// forSmall adds a message of a small writer. It stays, so it gets the least.
	forSmall ReserveUse = 1
	// ForHistory adds the marker of a deletion to the history of a key. It frees nothing, so it gets little.
	ForHistory ReserveUse = 2
	// ForState adds something other than a stream or its messages, such as a consumer, a session or the marker of a deletion.
	// It gets less than half, because one checkpoint may have to write all of that again.
	ForState ReserveUse = 7
	// ForPassing has its size from a client, and takes its space only until the next checkpoints.
	ForPassing ReserveUse = 9
)

// deliveryDiskBytes is charged for a delivery that awaits its ack. A checkpoint needs about a sixteenth of that. But the charges
// begin anew with each measurement of the disk, and more than ten of those can precede the checkpoint.
const deliveryDiskBytes = 256

// reserveGate tracks the use of the reserve between two measurements of the disks. All sizes are in bytes.
type reserveGate struct {
	size  int64 // 0 for no bound
	spare int64 // beyond the reserve; negative while the reserve is in use
	// delivered is apart from spare, because most deliveries are acknowledged before they take any space.
	delivered int64
}

// AdmitReserve gives a Queue the size of the reserve and the free space beyond it, in bytes and until the next call. That space
// is negative while the reserve is in use. There is no bound before the first call.
func AdmitReserve(q *Queue, spare, size int64) {
	q.reserve = reserveGate{size: size, spare: q.lessUnwritten(spare)}
}

// ReserveBytes returns the size of the reserve, or 0 if it is unknown.
func (a Admission) ReserveBytes() int64 { return a.queue.reserve.size }

// FreeReserve returns how many bytes the commands of a kind may still take. It can be negative.
func (a Admission) FreeReserve(use ReserveUse) int64 {
	g := &a.queue.reserve
	if g.size == 0 {
		return math.MaxInt64
	}
	return g.spare + g.size/16*int64(use)
}

// TakeReserve is TakeDisk for a command that also works in a full store. It charges only bytes that fit, and 0 always fits.
func (a Admission) TakeReserve(bytes int64, use ReserveUse) bool {
	if bytes > 0 && bytes > a.FreeReserve(use) {
		return false
	}
	a.ChargeDisk(bytes)
	return true
}

// FreeDeliveries returns how many more deliveries may await their acks, as far as the disks are concerned.
func (a Admission) FreeDeliveries() int {
	free := a.FreeReserve(ForState) - a.queue.reserve.delivered
	return int(min(max(free, 0)/deliveryDiskBytes, math.MaxInt32))
}

// ChargeDeliveries counts deliveries against FreeDeliveries.
func (a Admission) ChargeDeliveries(count int) {
	a.queue.reserve.delivered += int64(count) * deliveryDiskBytes
}
