package repair

import (
	"fmt"
	"slices"
	"strings"
)

// Status describes the repairs of one member.
type Status struct {
	// Repaired counts the log entries that this process has repaired, and RepairedBytes their unreadable bytes.
	Repaired, RepairedBytes uint64
	// Failing says that the disk has needed so many repairs that the member avoids leading.
	Failing bool
	// Waiting counts the entries with unreadable bytes that are not repaired yet. It leaves out those
	// whose unreadable bytes belong to no message.
	Waiting int
	// Absent names the members that may have the last good copy of a waiting entry, and do not respond.
	// It is sorted.
	Absent []string
	// Obstacle says why the waiting entries are not repaired, and what helps. It is "" while repairs
	// make progress.
	Obstacle string
}

// A disk is failing from so many separate faults on, or so many repaired bytes.
const (
	failingFaults = 8
	failingBytes  = 1 << 20
)

// Totals counts the repairs of a process. The zero value is ready for use.
type Totals struct {
	entries, bytes, faults uint64
	index, found           uint64 // of the entry that was repaired last
}

// add counts a repair. One bad sector can hold hundreds of entries, so neighbours count as one fault,
// and so do entries that were found together.
func (t *Totals) add(e *entry, bytes uint64) {
	if t.entries == 0 || e.found != t.found && e.index != t.index+1 {
		t.faults++
	}
	t.entries, t.bytes, t.index, t.found = t.entries+1, t.bytes+bytes, e.index, e.found
}

// Failing is Status.Failing.
func (t *Totals) Failing() bool { return t.faults >= failingFaults || t.bytes >= failingBytes }

// Status returns the member's repairs.
func (r *Repairer) Status() Status {
	t := r.cfg.Totals
	s := Status{Repaired: t.entries, RepairedBytes: t.bytes, Failing: t.Failing()}
	var obstacle error
	for _, e := range r.open {
		if e.step == gone || e.unusedAt != 0 {
			continue
		}
		if s.Waiting++; !e.needed {
			continue
		}
		if e.obstacle != nil {
			obstacle = e.obstacle
		}
		for _, name := range e.absent {
			if at, found := slices.BinarySearch(s.Absent, name); !found {
				s.Absent = slices.Insert(s.Absent, at, name)
			}
		}
	}
	switch {
	case obstacle != nil:
		s.Obstacle = fmt.Sprintf("the repair cannot be written (%v); free some space, or check the store's directory", obstacle)
	case len(s.Absent) > 0:
		s.Obstacle = fmt.Sprintf("only %s may still have a good copy, and no response has come from there; start or reconnect every member", strings.Join(s.Absent, ", "))
	}
	return s
}
