package logspace

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

func TestEntryTableAgainstMap(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 5))
	var table Table
	model := make(map[uint64]int)
	var living []uint64 // one per live message
	present := make(map[uint64]bool)
	entry, horizon := uint64(1), uint64(0)
	for step := range 60_000 {
		switch n := random.IntN(10); {
		case n < 4 || n < 6 && step < 30_000: // fills up first, then thins out
			if entry += uint64(random.IntN(8)); random.IntN(2000) == 0 {
				entry += 20_000
			}
			for e := entry - min(entry-1, 10); e <= entry; e++ {
				present[e] = present[e] || e > horizon
			}
			present[entry] = true
			table.Add(entry, 100, 50)
			model[entry]++
			living = append(living, entry)
		case len(living) > 0:
			i := random.IntN(len(living))
			e := living[i]
			living[i] = living[len(living)-1]
			living = living[:len(living)-1]
			table.Remove(e, 1, 50)
			model[e]--
		}
		if step%500 == 0 {
			horizon = max(horizon, entry-min(entry, uint64(random.IntN(1000))))
			for _, e := range table.Dead(horizon) {
				expect(t, fmt.Sprint("live messages of dead entry ", e), model[e], 0)
				delete(present, e)
			}
			for e := range present {
				expect(t, fmt.Sprint("entry ", e), table.Live(e), model[e])
				if e <= horizon && model[e] == 0 {
					t.Fatalf("dead entry %d was not reported", e)
				}
			}
		}
	}
}

func TestSparseEntriesAreSmall(t *testing.T) {
	var table Table
	before := heapBytes()
	const entries = 1_000_000
	for entry := uint64(1); entry <= entries; entry++ {
		table.Add(entry, 100, 50)
		if entry > 1 && entry%1000 != 2 { // one in a thousand lives on
			table.Remove(entry-1, 1, 50)
		}
	}
	if per := float64(heapBytes()-before) / (entries / 1000); per > 100 {
		t.Errorf("%.0f bytes per entry that lives on", per)
	}
	expect(t, "live", table.Live(1001), 1)
}

// Neither memory nor work is needed for the entries between those that live.
func TestGapsOfTheLogCostNothing(t *testing.T) {
	const far, end = uint64(1) << 36, uint64(1) << 47
	var table Table
	before := heapBytes()
	table.Add(1, 100, 50)
	table.Add(far, 100, 50)
	if grown := int64(heapBytes() - before); grown > 1<<20 {
		t.Errorf("two entries take %d bytes", grown)
	}
	expect(t, "live", fmt.Sprint(table.Live(1), table.Live(2), table.Live(far/2), table.Live(far), table.Live(far+1)), "1 0 0 1 0")

	table = Table{reported: end}
	for _, entry := range []uint64{1, far} {
		table.restoreChunk(entry>>entryChunkBits, []segment{{place: placeOf(entry), size: 100}})
		expect(t, "restored", table.RestoreMessage(entry, 50), true)
	}
	table.FinishRestore(func(chunk uint64) { t.Errorf("chunk %d is gone", chunk) })
	expect(t, "settled", table.settled, end+1)
	expect(t, "usage", table.usage[sixteenths/2], usage{stored: 200, live: 100})
}

func heapBytes() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s\n got  %v\n want %v", what, got, want)
	}
}
