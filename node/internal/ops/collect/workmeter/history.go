package workmeter

import "sync"

// historyPoints is the length of a History: five minutes.
const historyPoints = 300

// Point is one second of a History.
type Point struct {
	Time   int64  `json:"time"` // milliseconds since the node started
	Sample        // of the cluster, as its leader reported it
	Sync   Timing `json:"sync,omitzero"` // of this node
}

// History keeps the latest points. The zero History is empty. It is safe for concurrent use.
type History struct {
	mu     sync.Mutex
	points [historyPoints]Point
	added  uint64
}

// Add appends a point, and drops the oldest point if the History is full.
func (h *History) Add(p Point) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.points[h.added%historyPoints] = p
	h.added++
}

// Points returns all points, oldest first.
func (h *History) Points() []Point {
	h.mu.Lock()
	defer h.mu.Unlock()
	points := make([]Point, 0, historyPoints)
	for i := h.added - min(h.added, historyPoints); i < h.added; i++ {
		points = append(points, h.points[i%historyPoints])
	}
	return points
}
