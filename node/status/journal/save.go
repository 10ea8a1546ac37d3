package journal

import (
	"cmp"
	"slices"
	"time"

	"holdfast/node/status/events"
	"holdfast/wal"
)

// The writer earns one block of writes in each blockCost, and saves up to maxCredit. So it writes at most 288 + 190
// blocks in any day, and one for a stop. That is below 2 MB. The credit outlasts a restart. Only a change of the store's
// encryption, which rewrites the file, is free.
const (
	blockCost = 5 * time.Minute
	maxCredit = 190 * blockCost
	// reserve is not spent on repetitions, or on a kind with more than rareLines in a day. Samples may take half of it.
	// So a rare event is written at once, however long a problem flaps.
	reserve   = 60 * blockCost
	rareLines = 8
)

// ledger is what the writer knows about the file.
type ledger struct {
	serial     uint64
	slots      int // in the file
	credit     time.Duration
	creditedAt moment
	// mustRewrite is true until all slots have the store's present encryption.
	mustRewrite bool
	// saysRunning is true once this run has written. The next start then reports a crash, unless the stop is written too.
	saysRunning bool
}

// load returns the book of a file, and the file's newest record or nil.
func load(c content, now Reading) (*book, ledger, *record) {
	b, l := newBook(), ledger{slots: c.slots, credit: maxCredit, mustRewrite: c.hasOtherKey}
	slices.SortFunc(c.records, func(a, b *record) int { return cmp.Compare(a.Serial, b.Serial) })
	var last *record
	byID := map[string]*line{}
	for _, last = range c.records {
		for _, m := range last.moments() {
			b.note(m, time.Unix(0, last.Origins[m.Boot]).UTC())
		}
		switch {
		case last.Line != nil:
			byID[last.Line.ID] = last.Line
		case last.Sample != nil:
			b.samples = append(b.samples, last.Sample)
		case last.Mark != nil:
			b.marks.load(last.Mark)
		case last.Facts.Values != nil:
			b.facts = *last.Facts
		}
	}
	for _, r := range slices.Backward(c.records) {
		if r.Line != nil && byID[r.Line.ID] == r.Line {
			b.insert(r.Line)
			for _, id := range r.Line.Replaces { // these are older records
				delete(byID, id)
			}
		}
	}
	slices.Reverse(b.lines)
	slices.SortStableFunc(b.lines, func(a, b *line) int { return compareMoments(a.First, b.First) })
	slices.SortStableFunc(b.samples, func(a, b *sample) int { return compareMoments(a.At, b.At) })
	if last != nil {
		l.serial, l.credit, l.creditedAt, b.now.Boot = last.Serial, last.Credit, last.Written, last.Written.Boot
		if last.BootID != now.BootID {
			b.now.Boot++
		}
	}
	b.advance(now)
	b.estimate()
	b.trim()
	return b, l, last
}

func compareMoments(a, b moment) int { return cmp.Or(a.Boot-b.Boot, cmp.Compare(a.Up, b.Up)) }

// records returns the whole content, the lines first.
func (b *book) records(yield func(record) bool) {
	for _, l := range b.lines {
		if !yield(record{Line: l}) {
			return
		}
	}
	for _, m := range b.marks.all {
		if !yield(record{Mark: m}) {
			return
		}
	}
	for _, s := range b.samples {
		if !yield(record{Sample: s}) {
			return
		}
	}
	yield(record{Facts: &b.facts})
}

// floors returns a function that says how much credit the write of a record must leave. The marks of a stop are rare.
func (b *book) floors(isStopping bool) func(record) time.Duration {
	recent := map[string]int{}
	for _, l := range b.lines {
		if !l.isSaved || b.date(b.now).Sub(b.date(l.Last)) < 24*time.Hour {
			recent[l.Kind]++
		}
	}
	return func(r record) time.Duration {
		switch {
		case r.Sample != nil:
			return reserve / 2
		case r.Line != nil && (r.Line.Count > 1 || recent[r.Line.Kind] > rareLines):
			return reserve
		case r.Mark != nil && b.marks.repeats > rareLines && !isStopping:
			return reserve
		}
		return 0
	}
}

func (l *ledger) earn(c *calendar) {
	passed, isKnown := c.between(l.creditedAt, c.now)
	if !isKnown {
		passed = c.now.Up
	}
	l.credit, l.creditedAt = min(l.credit+min(max(passed, 0), maxCredit), maxCredit), c.now
}

// choose returns the unsaved records that the credit pays for, and gives them slots. It takes the stop of a run whose
// start is in the file even without credit.
func (l *ledger) choose(b *book, stop *line) (chosen []record) {
	var unsaved []record
	var isUsed [maxSlots + 1]bool
	for r := range b.records {
		if isUsed[r.state().slot] = true; !r.state().isSaved || l.mustRewrite {
			unsaved = append(unsaved, r)
		}
	}
	if len(unsaved) == 0 {
		return nil
	}
	l.earn(&b.calendar)
	isPaid := map[int]bool{} // by block
	floorOf, free := b.floors(stop != nil), 1
	for _, r := range unsaved {
		for isUsed[free] {
			free++
		}
		slot := cmp.Or(r.state().slot, free)
		block := (slot - 1) * slotBytes / blockBytes
		isOwed := stop != nil && r.Line == stop && l.saysRunning
		if !isPaid[block] && !l.mustRewrite {
			if l.credit-blockCost < floorOf(r) && !isOwed {
				continue
			}
			l.credit, isPaid[block] = l.credit-blockCost, true
		}
		r.state().slot, isUsed[slot] = slot, true
		chosen = append(chosen, r)
	}
	return chosen
}

// prepare returns the slots to write next, and the states of their records, which count as saved. Stop is the line of
// this run's stop, or nil.
func (l *ledger) prepare(b *book, stop *line, key *wal.Key) (slots map[int][]byte, states []*stored) {
	slots = map[int][]byte{}
	if l.mustRewrite { // free slots have old records too
		for number := range l.slots {
			slots[number+1] = make([]byte, slotBytes)
		}
	}
	for _, r := range l.choose(b, stop) {
		l.serial++
		r.Serial, r.Written, r.BootID, r.Credit, r.IsStopped, r.Origins = l.serial, b.now, b.bootID, l.credit, stop != nil, map[int]int64{}
		for _, m := range r.moments() {
			r.Origins[m.Boot] = b.boots[m.Boot].origin.UnixNano()
		}
		r.state().isSaved, l.saysRunning = true, true
		slots[r.state().slot], states = encode(r, key), append(states, r.state())
	}
	return slots, states
}

// describeStart says how the run before a start has ended, of which last is the newest record.
func describeStart(start *line, last *record, bootID uint32) {
	if last == nil || last.IsStopped {
		return
	}
	start.Kind, start.Text, start.After = events.StartAfterCrash, "started after a crash", &last.Written
	if last.BootID != bootID {
		start.Kind, start.Text = events.StartAfterBoot, "started after a power failure or a reboot"
	}
}
