package logspace

// Compaction rewrites the live messages of the emptiest segments when the log is much larger than
// its live data.
//
// Let L be the live bytes, and S the stored bytes of the segments that hold them. Compaction begins
// when S exceeds 1.35 L plus a slack. It takes as many of the emptiest segments as bring S a quarter
// of the way down to 1.2 L, but no segment that is more than three quarters in use. Such segments
// always exist: otherwise S would be below 1.34 L. It goes only a quarter of the way because the
// other segments get emptier meanwhile, and because the log grows when compaction reaches messages
// that it moved recently.
//
// Moving a segment frees at least a quarter of its size. A dead byte therefore costs at most three
// rewritten bytes, and a log in which nothing dies costs nothing.
//
// The index takes space too. The bounds allow for an index of L/12. Any excess, up to L/8, counts
// towards S. Compaction then takes segments up to 13/16 in use, at about four bytes for a dead byte.
const (
	// Compaction begins above CompactAbove percent of the live bytes, and aims at CompactAim.
	CompactAbove, CompactAim = 135, 120
	// A segment stays if at least fullest sixteenths of it are in use.
	fullest = 12
	// fullestWithIndex replaces fullest if the index is larger than 1/indexShare of the live bytes.
	fullestWithIndex = 13
	indexShare       = 12
	excessShare      = 8
	// One compaction goes 1/compactParts of the way to the aim.
	compactParts = 4
)

// Space returns the stored bytes of the segments with live messages, and the live bytes in them. It
// covers the log up to the last horizon that Dead was given.
func (t *Table) Space() (stored, live int64) {
	for _, u := range t.usage {
		stored += u.stored
		live += u.live
	}
	return stored, live
}

// Excess returns the bytes by which the segments exceed the aim of compaction.
func (t *Table) Excess() int64 {
	stored, live := t.Space()
	return stored - live*CompactAim/100
}

// PlanCompaction reports whether compaction is due, and returns the threshold for IsSparse. Slack
// is the extra space that the log may take, and index is the size of the checkpoint, both in bytes.
func (t *Table) PlanCompaction(slack, index int64) (below int, due bool) {
	stored, live := t.Space()
	end := fullest
	if excess := min(index-live/indexShare, live/excessShare); excess > 0 {
		stored, end = stored+excess, fullestWithIndex
	}
	if stored <= live*CompactAbove/100+slack {
		return 0, false
	}
	aim := live*CompactAim/100 + slack/2
	aim = stored - (stored-aim)/compactParts
	for ; below < end && stored > aim; below++ {
		stored -= t.usage[below].stored - t.usage[below].live
	}
	return below, true
}

// IsSparse reports whether fewer than below sixteenths of the entry's segment are in use, so that
// its live messages are worth moving. It may also report true for a dead entry.
func (t *Table) IsSparse(entry uint64, below int) bool {
	c := t.chunk(entry)
	if entry >= t.settled || c == nil {
		return false
	}
	at := c.segmentOf(placeOf(entry))
	return at >= 0 && c.segments[at].fraction() < below
}
