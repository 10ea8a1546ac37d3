package line

import "math"

const (
	firstWindow = 2 * SlowestRate
	minWindow   = SlowestRate
	maxWindow   = 32 << 20
	// minStep is the least distance of two marks. A mark takes about markSize bytes of the line.
	minStep  = 4 << 10
	markSize = 110

	// The window aims at a round trip of targetTrip, or of minQueue more than the empty line needs. Each doubling
	// of the window lowers the target by targetSlope. Both directions of a line see the same round trip, so the
	// faster direction then gives way to the slower one.
	targetTrip  = second * 2
	targetSlope = second / 20
	minQueue    = second / 2
	// maxGain exceeds 2, because half of the window may wait for the log and not be in flight.
	maxGain = 3
	// The window at least doubles while the queue is shorter than emptyQueue.
	emptyQueue = second / 5
	// rateHorizon is the busy time over which the rate is averaged.
	rateHorizon = 10 * second
)

// mark is a position on a line.
type mark struct {
	offset int64 // bytes sent before it
	flight int64 // bytes that were in flight then
	at     int64
}

// window bounds the bytes in flight on a line. The bytes ahead of a mark, divided by its round trip, are
// the rate that the line has delivered. The window is that rate times the round trip that it aims at.
type window struct {
	size          int64
	sent, arrived int64
	arrivedAt     int64
	marks         []mark // beyond arrived, with rising offsets
	shortestTrip  int64  // 0 before the first response
	lead          int64  // the average time from a grant to its messages, which the window has to cover too

	busyBytes, busyTime float64 // decaying sums
}

// step returns the distance at which marks are due.
func (w *window) step() int64 { return max(w.size/16, minStep) }

// unmarked returns the bytes that no response would confirm yet.
func (w *window) unmarked() int64 {
	if len(w.marks) == 0 {
		return w.sent - w.arrived
	}
	return w.sent - w.marks[len(w.marks)-1].offset
}

// rate returns the rate of the line while it is busy, or 0 if that is unknown.
func (w *window) rate() float64 { return w.busyBytes * float64(second) / max(w.busyTime, 1) }

// busyFor returns how long the bytes before the first mark have been arriving, as the sender sees it.
func (w *window) busyFor(now int64) int64 {
	return max(now-max(w.arrivedAt, w.marks[0].at+w.shortestTrip), 0)
}

// flight estimates the bytes in flight. A large message is confirmed only as a whole, and the line would be
// idle for a round trip if the next message waited for that. So its bytes count as arriving at the line's rate.
func (w *window) flight(now int64) int64 {
	flight := w.sent - w.arrived
	if len(w.marks) > 0 {
		flight -= int64(min(float64(w.marks[0].offset-w.arrived), w.rate()*float64(w.busyFor(now))/float64(second)))
	}
	return flight
}

func (w *window) mark(now int64) mark {
	m := mark{offset: w.sent, flight: w.flight(now), at: now}
	if w.unmarked() > 0 {
		w.marks = append(w.marks, m)
	}
	return m
}

// confirm takes the response to a mark.
func (w *window) confirm(m mark, now int64) {
	trip := max(now-m.at, 1)
	if w.shortestTrip == 0 || trip < w.shortestTrip {
		w.shortestTrip = trip
	}
	if m.offset <= w.arrived {
		return
	}
	w.resize(m.flight, trip, m.offset-w.arrived)
	busy := float64(w.busyFor(now))
	keep := float64(rateHorizon) / (float64(rateHorizon) + busy)
	w.busyBytes, w.busyTime = w.busyBytes*keep+float64(m.offset-w.arrived), w.busyTime*keep+busy
	w.arrived, w.arrivedAt = m.offset, now
	for len(w.marks) > 0 && w.marks[0].offset <= w.arrived {
		w.marks = w.marks[1:]
	}
}

// resize follows a response that has confirmed so many bytes.
func (w *window) resize(flight, trip, confirmed int64) {
	target := max(float64(targetTrip)-float64(targetSlope)*math.Log2(float64(w.size)/minWindow), float64(w.shortestTrip+minQueue))
	gain := min((target+float64(w.lead))/float64(trip), maxGain)
	switch wanted := int64(gain * float64(flight)); {
	case trip < w.shortestTrip+emptyQueue:
		w.size = max(w.size, wanted, 2*flight)
	case gain < 0.6: // the line has slowed down, or the message was large
		w.size = wanted
	case wanted > w.size || wanted < flight: // otherwise the senders did not fill the window
		// Half the way in each round trip. A window that follows at once oscillates if responses come in bursts.
		w.size += (wanted - w.size) * min(confirmed, flight) / (2 * flight)
	}
	w.size = min(max(w.size, minWindow), maxWindow)
}
