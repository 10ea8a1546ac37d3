// Package liveness knows which members are linked, and which of these still send frames.
package liveness

import (
	"slices"
	"time"

	"holdfast/node/member/internal/tick"
)

// silence is how long a linked member may send nothing. A member reports its free space five times a
// second unless its loop hangs.
const silence = 2 * time.Second

// Links are the links of one session.
type Links struct {
	ticks    *tick.Counter
	linked   []string          // sorted
	heard    map[string]uint64 // tick of each member's last sign of life
	arriving map[string]int64  // see Progressed
}

// New returns Links without a link.
func New(ticks *tick.Counter) *Links {
	return &Links{ticks: ticks, heard: make(map[string]uint64), arriving: make(map[string]int64)}
}

// Linked records a new link.
func (l *Links) Linked(name string) {
	if at, found := slices.BinarySearch(l.linked, name); !found {
		l.linked = slices.Insert(l.linked, at, name)
	}
	l.Heard(name)
}

// Unlinked records the loss of a link.
func (l *Links) Unlinked(name string) {
	l.linked = slices.DeleteFunc(l.linked, func(other string) bool { return other == name })
	delete(l.heard, name)
	delete(l.arriving, name)
}

// Heard records a sign of life from a member.
func (l *Links) Heard(name string) { l.heard[name] = l.ticks.Now() }

// Progressed takes the result of frame.Transport.Arriving for a member. It reports whether a partly
// received frame has grown since the last call, which is a sign of life.
func (l *Links) Progressed(name string, arriving int64) bool {
	grew := arriving != 0 && arriving != l.arriving[name]
	if l.arriving[name] = arriving; grew {
		l.Heard(name)
	}
	return grew
}

// Names returns the linked members in sorted order. The caller must not keep or change the list.
func (l *Links) Names() []string { return l.linked }

// IsLinked reports whether a member is linked.
func (l *Links) IsLinked(name string) bool { return slices.Contains(l.linked, name) }

// Responsive reports whether a member is linked and not silent.
func (l *Links) Responsive(name string) bool {
	return l.IsLinked(name) && l.ticks.Since(l.heard[name]) < tick.Count(silence)
}
