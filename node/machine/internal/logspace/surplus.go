package logspace

import "sort"

// Above the horizon no entry is dropped or compacted. The surplus is the space that this costs: the
// size of that part of the log, less the size that it could keep below the horizon too.

// Two samples of the log's size are a sampleShare-th of the log above the horizon apart, within bounds.
// The surplus is too high by at most that distance.
const (
	sampleShare                    = 1024
	minSampleBytes, maxSampleBytes = 1 << 10, 1 << 20
)

// growth measures the log above the horizon, including its dead entries.
type growth struct {
	total   int64    // stored bytes of all entries that were counted
	passed  int64    // those up to the newest sample at or below the horizon
	next    int64    // the total at which the next sample is due
	samples []sample // above the horizon, ascending
}

// sample is the total up to an entry.
type sample struct {
	entry uint64
	total int64
}

func (g *growth) add(entry uint64, bytes int64) {
	if g.total += bytes; g.total >= g.next {
		g.samples = append(g.samples, sample{entry, g.total})
		g.next = g.total + min(max((g.total-g.passed)/sampleShare, minSampleBytes), maxSampleBytes)
	}
}

func (g *growth) pass(horizon uint64) {
	if n := sort.Search(len(g.samples), func(i int) bool { return g.samples[i].entry > horizon }); n > 0 {
		g.passed, g.samples = g.samples[n-1].total, g.samples[n:]
	}
}

// Applied counts an entry with so many bytes of data, whether it has messages or not.
func (t *Table) Applied(entry uint64, data int) { t.growth.add(entry, int64(storedSize(data))) }

// RestoreSurplus counts the entries above the horizon and up to applied, after FinishRestore. A
// checkpoint has only the sizes of live segments, so it asks for the size of each dead entry's data.
// A dead entry that is part of a live segment counts twice.
func (t *Table) RestoreSurplus(applied uint64, dataBytes func(entry uint64) (int, error)) error {
	add := func(entry uint64) error {
		if c := t.chunk(entry); c != nil {
			if at := c.segmentOf(placeOf(entry)); at >= 0 && c.segments[at].place == placeOf(entry) {
				t.growth.add(entry, int64(c.segments[at].size))
				return nil
			}
		}
		if t.Live(entry) > 0 {
			return nil
		}
		data, err := dataBytes(entry)
		t.Applied(entry, data)
		return err
	}
	for entry := t.reported + 1; entry <= applied; entry++ {
		if err := add(entry); err != nil {
			return err
		}
	}
	return nil
}

// Surplus returns about how many bytes the log takes only because the horizon is not at its end.
func (t *Table) Surplus() int64 {
	stored, live := t.Space()
	staying := min(t.all.stored-stored, (t.all.live-live)*CompactAbove/100)
	return max(0, t.growth.total-t.growth.passed-staying)
}

// LiveBytes returns the live bytes on both sides of the horizon.
func (t *Table) LiveBytes() int64 { return t.all.live }
