package wal

import (
	"testing"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

func TestOnlyAStoreThatGrowsHasALargerSegment(t *testing.T) {
	const journalBytes, entries = 256 << 10, 96
	s := openStoreIn(t, openDir(t, t.TempDir(), Options{JournalBytes: journalBytes}))
	segmentBytes := func() int64 { return layout.Length(s.states.Load().durable.head.Segments[layout.LargeSegment]) }
	var dead []uint64
	for index := uint64(1); index <= entries; index++ {
		commit(t, s, &protocol.Write{Entries: batches(index, 1, 1, journalBytes*2/3)})
		dead = append(dead, index)
	}
	if got := segmentBytes(); got != 6*journalBytes {
		t.Errorf("the segment of a store that grows has %d bytes", got)
	}
	commit(t, s, checkpointAt(entries, dead[:entries/2]), &protocol.Write{Drop: true})
	if got := segmentBytes(); got > 2*journalBytes {
		t.Errorf("the segment of a store that frees data has %d bytes", got)
	}
}
