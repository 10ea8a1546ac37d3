package repair

import (
	"slices"

	"holdfast/node/machine"
	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

// The pause between two passes doubles from minPauseTicks to maxPauseTicks.
const (
	minPauseTicks = tick.PerSecond
	maxPauseTicks = 30 * tick.PerSecond
)

// step is where an entry is in its pass. The package comment has the steps.
type step uint8

const (
	asking step = iota
	storing
	searching
	resting
	unused
	gone // repaired or dropped
)

// entry is a log entry with holes.
type entry struct {
	index     uint64
	found     uint64 // tick
	listed    ranges // its holes, as the store has listed them last
	step      step
	isOpen    bool // it is in Repairer.open
	inherited bool // its holes came with a snapshot, and say nothing about this disk

	// The current pass.
	holes   ranges            // that the pass is about
	missing ranges            // the part of them that no member has sent
	parts   []wal.Part        // the other part, until it is stored
	asked   map[string]uint32 // the offset up to which each member has responded
	ahead   bool              // a member has dropped the entry
	denied  bool              // it is counted in denials

	// The result of the last pass.
	tried    bool     // there is one
	triedAt  uint64   // tick of the first
	absent   []string // the members that have not responded
	obstacle error    // why the store could not write, or nil
	kept     string   // a file with the corrupt bytes, "none" if the disk yields none, or "" until they are kept
	needed   bool     // a search has found a message in the holes
	denials  int      // passes in a row in which no member had the bytes
	unusedAt uint64   // the applied index at which no message needed the bytes, or 0

	excused    []string // the members for which the operator does not wait
	pause, due uint64   // ticks
}

// begin begins a pass.
func (e *entry) begin() {
	if !e.listed.within(e.holes) {
		e.tried, e.denials, e.unusedAt, e.excused = false, 0, 0, nil
		e.inherited = false
	}
	e.step, e.holes, e.missing = asking, e.listed, e.listed
	e.parts, e.asked, e.ahead, e.denied = nil, nil, false, false
}

// rest ends a pass after which a message still needs the bytes.
func (e *entry) rest(now uint64) {
	e.step, e.needed, e.due = resting, true, now+e.pause
	e.pause = min(max(2*e.pause, minPauseTicks), maxPauseTicks)
}

// hurry lets the next pass begin without a pause.
func (e *entry) hurry() { e.pause, e.due = 0, 0 }

// awaits reports whether a member has yet to respond about some of the missing bytes.
func (e *entry) awaits(name string) bool {
	return len(e.missing) > 0 && e.asked[name] < e.missing[len(e.missing)-1].To
}

// take records a member's response about one range.
func (e *entry) take(from string, w *wanted) {
	// A response to a request of an earlier pass may leave out bytes that are missing now.
	if !e.missing.overlap(e.asked[from], w.From) {
		if e.asked == nil {
			e.asked = make(map[string]uint32)
		}
		e.asked[from] = max(e.asked[from], w.To)
	}
	e.ahead = e.ahead || w.verdict == dropped
	for _, p := range w.parts {
		if to := p.Offset + uint32(len(p.Data)); e.missing.overlap(p.Offset, to) {
			e.parts, e.missing = append(e.parts, p), e.missing.without(p.Offset, to)
		}
	}
}

// covers reports whether some bytes of a message are in a hole.
func (e *entry) covers(at machine.Location) bool {
	return e.holes.overlap(at.Offset, at.Offset+at.Size)
}

// ranges are byte ranges of one entry, in ascending order. They are never changed in place.
type ranges []wal.Hole

func (all ranges) overlap(from, to uint32) bool {
	return slices.ContainsFunc(all, func(h wal.Hole) bool { return max(h.From, from) < min(h.To, to) })
}

func (all ranges) without(from, to uint32) (left ranges) {
	for _, h := range all {
		if h.From < from {
			left = append(left, wal.Hole{Index: h.Index, From: h.From, To: min(h.To, from)})
		}
		if h.To > to {
			left = append(left, wal.Hole{Index: h.Index, From: max(h.From, to), To: h.To})
		}
	}
	return left
}

// outside returns the number of bytes that are not in other.
func (all ranges) outside(other ranges) (bytes uint64) {
	for _, h := range other {
		all = all.without(h.From, h.To)
	}
	for _, h := range all {
		bytes += uint64(h.To - h.From)
	}
	return bytes
}

func (all ranges) within(other ranges) bool { return all.outside(other) == 0 }
