package wal

import (
	"os"
	"slices"
	"testing"

	"holdfast/protocol"
)

func TestZeroedNewestEntriesAreHoles(t *testing.T) {
	for name, c := range map[string]struct {
		count, size int
		zeroed      []uint64
		compressed  bool
		goesOn      bool // the log has later entries
	}{
		"the only large entry":      {count: 1, size: 16 << 10, zeroed: []uint64{2}},
		"the last of several":       {count: 5, size: 16 << 10, zeroed: []uint64{6}},
		"the last three":            {count: 5, size: 16 << 10, zeroed: []uint64{4, 5, 6}},
		"a very large one":          {count: 2, size: 1 << 20, zeroed: []uint64{3}},
		"one with a pack to itself": {count: 2, size: 1 << 20, zeroed: []uint64{3}, compressed: true},
		"all, before small ones":    {count: 3, size: 100_000, zeroed: []uint64{2, 3, 4}, goesOn: true},
	} {
		t.Run(name, func(t *testing.T) {
			withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
				entries := batches(2, c.count, 1, c.size)
				if c.compressed {
					for _, e := range entries {
						clear(e.Data[:c.size/2])
					}
				}
				d, s := coldStore(t, opt, entries)
				if c.compressed {
					must(t, packAll(s, always))
				}
				if c.goesOn {
					commit(t, s, &protocol.Write{Entries: batches(s.Last()+1, 1, 1, 100)})
					must(t, s.Fold())
				}
				zeroEntries(t, s, c.zeroed...)
				must(t, s.Close())
				s = openStoreIn(t, d)
				var found []uint64
				for _, hole := range scrubHoles(t, s) {
					found = append(found, hole.Index)
				}
				if !slices.Equal(found, c.zeroed) {
					t.Errorf("the holes are %v", s.Holes())
				}
			})
		})
	}
}

// The copy is as long as the file, and lacks only entries below the checkpoint.
func TestOlderSegmentFileIsNoHole(t *testing.T) {
	for name, c := range map[string]struct{ count, size int }{
		"large entries": {4, 16 << 10}, "two very large entries": {2, 1 << 20}, "packs": {20, 10_000},
	} {
		d, s := coldStore(t, small, batches(2, 3, 1, 20_000))
		commit(t, s, &protocol.Write{Entries: batches(s.Last()+1, 1, 1, 100)})
		older := contentOf(t, segmentsOf(s))
		commit(t, s, &protocol.Write{Entries: batches(s.Last()+1, c.count, 1, c.size)})
		commit(t, s, checkpointAt(s.Last(), nil))
		must(t, packAll(s, nil))
		must(t, s.Close())
		length := len(contentOf(t, segmentsOf(s)))
		must(t, os.WriteFile(segmentsOf(s), older, 0o600))
		must(t, os.Truncate(segmentsOf(s), int64(length)))
		if _, err := d.Open(); !isDamage(err) {
			t.Errorf("without the newest %s, the opening says %v", name, err)
		}
	}
}
