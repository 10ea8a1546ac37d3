package forward

// The window bounds what an origin has in flight. A message of a quiet stream waits at the leader for
// that much of a flood. A flood that has the log to itself needs more, so that the network and the
// disks work at the same time.
const (
	narrowWindowBytes = 512 << 10
	wideWindowBytes   = 2 << 20
	// sharingTicks is how long the window stays narrow after other traffic was seen.
	sharingTicks = 10 * ticksPerSecond
)

// sharing tracks whether an origin's heavy traffic shares the log with another lane or another origin.
type sharing struct {
	lane  laneKey // of the last message that found the narrow window full
	known bool    // there was such a message
	last  uint64  // the tick at which it came
	until uint64  // the tick from which the window is wide
}

// noteLane records a message that has found the narrow window full.
func (s *sharing) noteLane(lane laneKey, now uint64) {
	if s.known && lane != s.lane && now-s.last <= 1 {
		s.noteOther(now)
	}
	s.lane, s.known, s.last = lane, true, now
}

// noteOther records traffic that may have waited for this origin's.
func (s *sharing) noteOther(now uint64) { s.until = now + sharingTicks }

func (s *sharing) windowBytes(now uint64) int {
	if now < s.until {
		return narrowWindowBytes
	}
	return wideWindowBytes
}
