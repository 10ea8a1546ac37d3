package member

import (
	"math"
	"slices"
	"time"

	"holdfast/protocol"
	"holdfast/replication"
)

// holds keep whole entries for members that are not there to say what they have:
// one that has just received a copy and opens it, and one that is being
// restarted. Without them such a member finds, under load, that the log has moved
// past it, and takes a copy of the whole store, again and again if the store is
// large and opening it takes longer than the log needs to move on.
//
// Each hold is bounded, so that a member which does not come back costs little:
// that of a copy by a time, that of an absence by the log's growth, and both by
// half of the room that the disk has. A follower that is there and takes nothing costs
// no more than an absence, and one that takes less than comes in no more than half of the
// room. They are a leader's, and end with its term.
type holds struct {
	term      uint64
	copies    []copyHold
	absences  []absence
	bytes     int64 // applied in this term
	followers map[protocol.Voter]follower
}

// follower is what was seen of another store's log.
type follower struct {
	moved sight // when it was last seen to grow, or to lack nothing
	mark  sight // since when it has not got to what was released then
}

// sight is where a follower's log ended at a tick, and what was released.
type sight struct {
	match, release, tick uint64
	bytes                int64 // applied then
}

func (s *sight) lacked() int64 { return int64(s.release - s.match) }

// standstill is for how many ticks a follower that lacks entries has taken none, or has
// not got to what was released before them, when a leader may give it up.
const standstill = uint64(10 * time.Second / TickInterval)

// copyHold begins when a copy was sent and ends when its store answers, or at a
// tick.
type copyHold struct {
	to    string
	index uint64 // last of the copy
	until uint64
	bytes int64 // applied when it began
}

// absence is a member that was found missing when bytes were applied.
type absence struct {
	name  string
	bytes int64
}

// copyHoldTicks is the least time for which the log is kept where a copy ends. It
// is kept for as long as the copy itself took where that is more: opening it is
// the faster part, and while it was sent the log was kept as well.
const copyHoldTicks = uint64(time.Minute / TickInterval)

// lead lets go of what was held in another term.
func (h *holds) lead(term uint64) {
	if h.term != term {
		*h = holds{term: term, followers: make(map[protocol.Voter]follower)}
	}
}

// sent begins a hold: a copy that ends at index has arrived after so many ticks.
func (h *holds) sent(to string, index, now, took uint64) {
	h.copies = slices.DeleteFunc(h.copies, func(c copyHold) bool { return c.to == to })
	h.copies = append(h.copies, copyHold{to: to, index: index, until: now + max(copyHoldTicks, took), bytes: h.bytes})
}

// copied is the index up to which no copy that was sent needs entries. No more
// than so many bytes are kept.
func (h *holds) copied(now uint64, limit int64) uint64 {
	h.copies = slices.DeleteFunc(h.copies, func(c copyHold) bool { return now >= c.until || h.bytes-c.bytes >= limit })
	bound := uint64(math.MaxUint64)
	for _, c := range h.copies {
		bound = min(bound, c.index)
	}
	return bound
}

// heard takes note of what another store says it has: one that is there needs no
// hold, and one that goes on from the end of its copy neither.
func (h *holds) heard(p *replication.Progress) {
	if !p.Active {
		return
	}
	h.absences = slices.DeleteFunc(h.absences, func(a absence) bool { return a.name == p.Voter.Name })
	if p.Replicating {
		h.copies = slices.DeleteFunc(h.copies, func(c copyHold) bool { return c.to == p.Voter.Name && p.Match >= c.index })
	}
}

// awaits reports whether the log is kept for a member that is missing: until so
// many bytes were applied since that was noticed.
func (h *holds) awaits(name string, limit int64) bool {
	i := slices.IndexFunc(h.absences, func(a absence) bool { return a.name == name })
	if i < 0 {
		h.absences = append(h.absences, absence{name, h.bytes})
		return limit > 0
	}
	return h.bytes-h.absences[i].bytes < limit
}

// watch takes note of whether a follower's log grows, and how fast.
func (h *holds) watch(p *replication.Progress, release, now uint64) {
	f, watched := h.followers[p.Voter]
	seen := sight{p.Match, release, now, h.bytes}
	if !watched || p.Match != f.moved.match || p.Match >= release {
		f.moved = seen
	}
	if !p.Replicating || p.Match >= f.mark.release {
		f.mark = seen
	}
	h.followers[p.Voter] = f
}

func (l *life) watchFollowers() {
	status, _ := l.replica.Raft()
	l.holds.lead(status.Term)
	for _, p := range l.replica.Progress() {
		l.holds.watch(&p, status.Release, l.now)
	}
}

// givesUp reports that the log is not kept for a follower. It gets a copy later.
func (l *life) givesUp(store protocol.Voter) bool {
	f, watched := l.holds.followers[store]
	return watched && (l.standsStill(&f) || l.fallsBehind(&f))
}

// standsStill: its disk takes nothing any more, for want of room or because it hangs, and
// this member is short of room, or has kept as much for it as for one that is missing.
func (l *life) standsStill(f *follower) bool {
	return l.now-f.moved.tick >= standstill && (l.short() || l.holds.bytes-f.moved.bytes >= l.holdLimit())
}

// fallsBehind: its disk takes less than comes in, and before it got to what was released
// at its mark, more came than half of the room that is left. One that catches up is kept
// for, however much it lacks.
func (l *life) fallsBehind(f *follower) bool {
	return l.now-f.mark.tick >= standstill && f.moved.lacked() > f.mark.lacked() && l.holds.bytes-f.mark.bytes >= l.room.holdable()
}

// holdLimit is how many bytes of log are kept for a member that takes none.
func (l *life) holdLimit() int64 { return min(l.options.HoldBytes, l.room.holdable()) }

// horizon is up to where entries may go.
func (l *life) horizon() uint64 {
	status, _ := l.replica.Raft()
	l.holds.lead(status.Term)
	progress := l.replica.Progress()
	for i := range progress {
		l.holds.heard(&progress[i])
		l.holds.watch(&progress[i], status.Release, l.now) // it may have got a copy since the last time
	}
	bound := l.replica.Horizon(l.givesUp, func(name string) bool { return l.holds.awaits(name, l.holdLimit()) })
	return min(bound, l.holds.copied(l.now, l.room.holdable()))
}
