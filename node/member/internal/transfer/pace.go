package transfer

import "math"

const (
	// busyTickBytes applied within one tick count as load.
	busyTickBytes = 32 << 10 // 1.6 MB/s
	// busyTicks is how long the load counts after such a tick.
	busyTicks = 25 // 500 ms
	// snapshotTickBytes is how much is read for snapshots in one tick under load.
	snapshotTickBytes = 1 << 20 // 52 MB/s
)

// pace throttles a joining member while clients publish: first its snapshot, and then the log that
// has grown in the meantime. Both share processors, disk and network with the publishers. A
// publisher would have to wait, whereas the joining member only takes longer.
type pace struct {
	applied int64  // bytes applied as of the last tick
	busy    uint64 // tick until which there is load
	left    int    // bytes of snapshots that may still be read in this tick, under load
}

// tick takes the total of the applied bytes, and renews the allowance.
func (p *pace) tick(now uint64, applied int64) {
	if applied-p.applied >= busyTickBytes {
		p.busy = now + busyTicks
	}
	p.applied, p.left = applied, snapshotTickBytes
}

// allows reports whether a chunk may be read now.
func (p *pace) allows(now uint64) bool { return now >= p.busy || p.left > 0 }

func (p *pace) read(bytes int) { p.left -= bytes }

// log returns how many bytes of log the learners may get in this tick, given the bytes applied in
// the last tick. They get at least as much as a snapshot, and more than comes in, or they would
// never catch up.
func (p *pace) log(now uint64, applied int64) int {
	if now >= p.busy {
		return math.MaxInt
	}
	return int(max(snapshotTickBytes, applied+applied/2))
}
