package segment

import (
	"bytes"
	"testing"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// Any body either fails to decode, or encodes to the same bytes.
func FuzzFrame(f *testing.F) {
	var sums layout.Summer
	seed := layout.Frame{Counter: 1, HardState: protocol.HardState{Term: 2, Commit: 3}}
	for i, size := range []int{0, 50, layout.LargeBytes} {
		seed.Entries = append(seed.Entries, sums.Entry(&protocol.Entry{Index: uint64(4 + i), Term: 2, Data: make([]byte, size)}))
	}
	f.Add(AppendFrameStart(nil, layout.Tag{1}, &seed)[FrameHeaderBytes:])
	f.Fuzz(func(t *testing.T, body []byte) {
		frame, err := decodeBody(body)
		if err != nil || len(frame.Entries) == 0 {
			return
		}
		if again := AppendFrameStart(nil, layout.Tag{1}, &frame)[FrameHeaderBytes:]; !bytes.Equal(again, body) {
			t.Errorf("%x became %x", body, again)
		}
	})
}
