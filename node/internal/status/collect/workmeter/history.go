package workmeter

import (
	"slices"
	"sync"
)

const (
	// A History has a point for each second of five minutes, and for each minute of a day.
	historyPoints = 300
	minutePoints  = 24 * 60
	minuteMillis  = 60_000
)

// Point is one second or one minute of a History.
type Point struct {
	Time   int64  `json:"time"` // of its end, in milliseconds since the node started
	Sample        // of the cluster, as its leader reported it
	Sync   Timing `json:"sync,omitzero"` // of this node
}

// History keeps the latest points in RAM. The zero History is empty. It is safe for concurrent use.
type History struct {
	mu               sync.Mutex
	seconds, minutes []Point // oldest first
	open             mean    // of the last minute
}

// Add appends the point of a second, and drops the points that are too old.
func (h *History) Add(p Point) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.seconds = appendWithin(h.seconds, p, historyPoints)
	if len(h.minutes) == 0 || h.open.Time/minuteMillis != p.Time/minuteMillis {
		h.minutes, h.open = appendWithin(h.minutes, Point{}, minutePoints), mean{}
	}
	h.open.add(&p)
	h.minutes[len(h.minutes)-1] = h.open.Point
}

func appendWithin(points []Point, p Point, most int) []Point {
	return append(slices.Delete(points, 0, max(len(points)+1-most, 0)), p)
}

// Points returns the points of the last five minutes, oldest first.
func (h *History) Points() []Point {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Point{}, h.seconds...)
}

// Day returns the points of the last day, oldest first. The last minute may be unfinished.
func (h *History) Day() []Point {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Point{}, h.minutes...)
}

// mean sums up points. A second without commits or syncs does not lower their mean duration.
type mean struct {
	Point
	points, commits, syncs float64
}

func (m *mean) add(p *Point) {
	m.Time = p.Time
	m.points++
	m.Publishes += (p.Publishes - m.Publishes) / m.points
	m.Deliveries += (p.Deliveries - m.Deliveries) / m.points
	m.Acks += (p.Acks - m.Acks) / m.points
	m.Refusals += (p.Refusals - m.Refusals) / m.points
	m.Commit.include(p.Commit, &m.commits)
	m.Sync.include(p.Sync, &m.syncs)
}

// include adds a timing to a summary of so many others.
func (t *Timing) include(other Timing, count *float64) {
	if other == (Timing{}) {
		return
	}
	*count++
	t.Mean += (other.Mean - t.Mean) / *count
	t.Longest = max(t.Longest, other.Longest)
}
