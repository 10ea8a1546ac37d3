package snapshot

import (
	"bytes"
	"testing"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// A chunk that a Joiner has filtered passes another Joiner unchanged.
func FuzzJoiner(f *testing.F) {
	var records []byte
	for index := range uint64(3) {
		records = AppendRecord(records, RecordForm, []byte{1})
		records = AppendRecord(records, RecordPiece, layout.AppendPieceKey(nil, layout.PieceKey{Index: index}), []byte("data"))
	}
	f.Add(AppendRecord(records, RecordEnd, AppendTotals(nil, Totals{})))
	f.Fuzz(func(t *testing.T, records []byte) {
		chunk := append(BeginChunk(nil), records...)
		SealChunk(chunk, 0, protocol.MaxLevel)
		var first, second Joiner
		once, err := first.Chunk(chunk, func(index uint64) bool { return index%2 == 0 })
		if err != nil {
			return
		}
		twice, err := second.Chunk(once, func(uint64) bool { return true })
		if err != nil || !bytes.Equal(once, twice) || first.Entries != second.Entries || HasHoles(once) && !HasHoles(chunk) {
			t.Errorf("%x becomes %x and then %x: %v", chunk, once, twice, err)
		}
	})
}
