package retention

import (
	"math"
	"slices"
	"time"

	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/replication"
)

const (
	// standstill is how many ticks a follower may go without taking an entry that it lacks, or
	// without reaching its mark, before the leader may give it up.
	standstill = uint64(10 * time.Second / tick.Interval)
	// snapshotHoldTicks is the shortest hold after a snapshot. If the transfer took longer, the
	// hold lasts as long as the transfer: installing is faster than sending, and the log was kept
	// during the transfer as well.
	snapshotHoldTicks = uint64(time.Minute / tick.Interval)
)

// holds is the bookkeeping of one term.
type holds struct {
	term      uint64
	bytes     int64 // applied in this term
	snapshots []snapshotHold
	followers map[protocol.Voter]follower
}

// snapshotHold begins when a snapshot has been sent. It ends when the new store replicates, or at
// the tick until.
type snapshotHold struct {
	to    string
	index uint64 // the last index of the snapshot
	until uint64
	bytes int64 // holds.bytes when it began
}

// follower holds two samples of a follower's progress.
type follower struct {
	moved sample // when its log last grew or lacked nothing
	mark  sample // the follower has not reached mark.release yet
}

// sample is the end of a follower's log and the leader's release index at one tick.
type sample struct {
	match, release, tick uint64
	bytes                int64 // holds.bytes then
}

func (s *sample) lag() int64 { return int64(s.release - s.match) }

// lead drops the holds of any other term.
func (h *holds) lead(term uint64) {
	if h.term != term {
		*h = holds{term: term, followers: make(map[protocol.Voter]follower)}
	}
}

// sent begins the hold for a snapshot that ends at index, and whose transfer took so many ticks.
func (h *holds) sent(to string, index, now, took uint64) {
	h.snapshots = slices.DeleteFunc(h.snapshots, func(s snapshotHold) bool { return s.to == to })
	h.snapshots = append(h.snapshots, snapshotHold{to: to, index: index, until: now + max(snapshotHoldTicks, took), bytes: h.bytes})
}

// snapshotBound returns the index up to which no receiver of a snapshot needs entries. It first
// ends the holds that have expired or have kept limit bytes.
func (h *holds) snapshotBound(now uint64, limit int64) uint64 {
	h.snapshots = slices.DeleteFunc(h.snapshots, func(s snapshotHold) bool { return now >= s.until || h.bytes-s.bytes >= limit })
	bound := uint64(math.MaxUint64)
	for _, s := range h.snapshots {
		bound = min(bound, s.index)
	}
	return bound
}

// heard ends the snapshot hold of a member that continues from the end of the snapshot.
func (h *holds) heard(p *replication.Progress) {
	if p.Active && p.Replicating {
		h.snapshots = slices.DeleteFunc(h.snapshots, func(s snapshotHold) bool { return s.to == p.Voter.Name && p.Match >= s.index })
	}
}

// watch records whether a follower's log grows, and how fast.
func (h *holds) watch(p *replication.Progress, release, now uint64) {
	f, watched := h.followers[p.Voter]
	seen := sample{p.Match, release, now, h.bytes}
	if !watched || p.Match != f.moved.match || p.Match >= release {
		f.moved = seen
	}
	if !p.Replicating || p.Match >= f.mark.release {
		f.mark = seen
	}
	h.followers[p.Voter] = f
}
