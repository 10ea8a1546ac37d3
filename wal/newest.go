package wal

import (
	"fmt"
	"slices"

	"holdfast/wal/internal/layout"
)

// checkNewest exposes an older copy of the segment file. Large entries and packs are written in the
// order of their indices, so a copy that lacks any lacks the newest. But a bad spot of the disk looks the
// same, and costs only holes. So the file counts as older only if it lacks more than such a spot explains.
// Only a read notices the lack of a pack that was written out of order.
//
// The price is that a store can be quarantined as outdated if every block of its newest 64 KiB of packs or large
// entries is corrupt. Only the sync mark shows that a copy lacks frames.
func (c *checked) checkNewest() error {
	if last := c.Large.Last(); last != nil && last.Index > c.Checkpoint.Index {
		if err := c.file.VerifyEntry(last); err != nil {
			return fmt.Errorf("segment file, entry %d: %w", last.Index, err)
		}
	}
	large := c.Large.Newest()
	if c.file.LacksEntries(large) && !c.hasFrameAfter(large[0].Index) {
		return fmt.Errorf("segment file, all large entries from entry %d on: %w", large[len(large)-1].Index, layout.ErrChecksum)
	}
	if packs := c.Packs.Newest(); c.file.LacksPacks(packs) {
		return fmt.Errorf("segment file, all packs from entry %d on: %w", packs[0].First(), layout.ErrChecksum)
	}
	return nil
}

// hasFrameAfter reports whether the segment file has seen a later entry of the log. The frames in the
// small segment stay there after the index has taken them over.
func (c *checked) hasFrameAfter(index uint64) bool {
	frames := c.file.Rescue(c.Head.Tag, c.Head.Segments[layout.SmallSegment])
	return slices.ContainsFunc(frames, func(f layout.Frame) bool {
		if len(f.Entries) == 0 {
			return false
		}
		e := &f.Entries[len(f.Entries)-1]
		mark, _ := layout.FindMark(c.Marks, e.Index)
		replaced := e.Term != mark.Term || e.Lineage != mark.Lineage
		return e.Index > index && !replaced
	})
}
