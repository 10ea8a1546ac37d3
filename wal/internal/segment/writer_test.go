package segment

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

func TestTheExtentsHoldWhatWasCopiedOrLent(t *testing.T) {
	f, err := Create(filepath.Join(t.TempDir(), "segments"), Header{})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	source := rand.NewChaCha8([32]byte{})
	random, noise := rand.New(source), fsys.Aligned(8<<20)
	_, _ = source.Read(noise)
	var lentBytes int64
	for round := range 20 {
		var list []layout.Extent
		for at := int64(layout.BlockBytes); at < 128<<20; at = list[len(list)-1].To + layout.BlockBytes {
			list = append(list, layout.Extent{From: at, To: at + layout.BlockBytes<<random.IntN(10)})
		}
		f.buffer = nil // so that it grows between the parts
		w := f.Writer(list)
		var want []byte
		for range 16 {
			data := noise[random.IntN(100)*layout.BlockBytes/2:][:random.IntN(1<<(12+random.IntN(11)))]
			w.lend(data)
			want = append(want, data...)
			if random.IntN(3) > 0 {
				w.Pad()
				want = append(want, make([]byte, layout.RoundUp(int64(len(want)))-int64(len(want)))...)
			}
			if w.Offset() != int64(len(want)) {
				t.Fatalf("round %d: the offset is %d, want %d", round, w.Offset(), len(want))
			}
		}
		lentBytes += w.lentBytes
		if err := w.Finish(); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(want))
		if err := f.read(got, list, 0); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("round %d: the file has other bytes: %v", round, err)
		}
	}
	if lentBytes == 0 {
		t.Error("everything was copied")
	}
}
