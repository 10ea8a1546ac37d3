package msgcache

import (
	"math/rand/v2"
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
)

// withOldEntries returns a Cache with entries of these sizes that only its store has, and
// the index of the first.
func withOldEntries(t testing.TB, sizes ...int) (l *Cache, entries [][]byte, first uint64) {
	f, random := membertest.NewLog(t, machine.Options{}), rand.New(rand.NewPCG(1, 2))
	first = f.Index + 1
	for _, size := range sizes {
		data := make([]byte, size)
		for i := range data {
			data[i] = byte(random.Uint32())
		}
		f.Append(data)
		entries = append(entries, data)
	}
	if err := f.Store.Fold(); err != nil {
		t.Fatal(err)
	}
	return New(f.Store, new(tick.Counter), 0), entries, first
}

// Wherever a message begins and ends in what was read ahead, it comes out whole.
func TestOldMessagesAreRead(t *testing.T) {
	l, entries, first := withOldEntries(t, 200_000, 300, 90_000)
	read := func(entry, offset, size int) {
		t.Helper()
		got, err := l.Read([]byte("before "), machine.Location{Index: first + uint64(entry), Offset: uint32(offset), Size: uint32(size)})
		if err != nil || string(got) != "before "+string(entries[entry][offset:offset+size]) {
			t.Errorf("the %d bytes at %d of entry %d are not what was written (%v)", size, offset, entry, err)
		}
	}
	for entry, data := range entries {
		for offset, n := 0, 0; offset < len(data); n++ {
			size := min([]int{200, 100, 7000, aheadBytes, aheadBytes + 1, 50}[n%6], len(data)-offset)
			read(entry, offset, size)
			offset += size
		}
	}
	read(0, 100, 200)
	read(0, 300, 200)
	l.store.Close()
	read(0, 500, 200) // is in memory
}

// BenchmarkOldMessages reads messages of 200 bytes one after the other that are not in the
// tail.
func BenchmarkOldMessages(b *testing.B) {
	const size, each = 400_000, 200
	l, entries, first := withOldEntries(b, size, size, size, size)
	var buffer []byte
	b.SetBytes(each)
	b.ReportAllocs()
	for at := 0; b.Loop(); at = (at + each) % (size * len(entries)) {
		var err error
		if buffer, err = l.Read(buffer[:0], machine.Location{Index: first + uint64(at/size), Offset: uint32(at % size), Size: each}); err != nil {
			b.Fatal(err)
		}
	}
}
