package machine

import (
	"cmp"
	"slices"
)

const (
	entryChunkBits = 12
	entryChunkSize = 1 << entryChunkBits
	// A chunk counts in an array while more than minDense of its entries live,
	// and in a list while at most maxSparse do: an old entry that lives on
	// costs little, however many dead ones are around it.
	minDense, maxSparse = 64, 256
)

// entryTable counts the live messages of every log entry, so that an entry can
// leave the log when nothing in it lives. It is not part of the durable state:
// it follows from the index.
type entryTable struct {
	chunks []placedChunk // ascending
	// reported: every entry at or below it was reported dead by Dead, except
	// those that still live and those in died.
	reported uint64
	died     []uint64 // entries at or below reported that died since Dead was asked

	// See segments.go.
	newest  uint64                // entry that got a message last
	counted uint64                // entry whose size is that of the last segment's last one; 0: it is forgotten
	settled uint64                // segments that begin below it are summed up in usage
	usage   [sixteenths + 1]usage // by the fraction that is in use
	emptied []uint64              // chunks that were saved and have nothing live any more
}

// placedChunk is the chunk of the entries from number<<entryChunkBits on.
type placedChunk struct {
	number uint64
	chunk  *entryChunk // nil: nothing in it lives; see trim
}

// entryChunk counts for entryChunkSize consecutive entries; at least one lives.
type entryChunk struct {
	dense  *[entryChunkSize]uint16 // nil: sparse has the counts
	sparse []liveEntry             // ascending, none zero
	living int                     // entries with live messages, while dense

	segments []segment // ascending
	hint     int       // segment of the last lookup
	changed  bool      // the durable state lacks a segment
	saved    bool      // segments were handed out
}

type liveEntry struct {
	place uint16 // of the entry in the chunk
	live  uint16 // messages, at most MaxSlots
}

func (c *entryChunk) search(place uint16) (int, bool) {
	if n := len(c.sparse); n == 0 || c.sparse[n-1].place < place {
		return n, false
	}
	return slices.BinarySearchFunc(c.sparse, place, func(e liveEntry, place uint16) int { return cmp.Compare(e.place, place) })
}

func (c *entryChunk) get(place uint16) uint16 {
	if c.dense != nil {
		return c.dense[place]
	}
	if at, ok := c.search(place); ok {
		return c.sparse[at].live
	}
	return 0
}

// add reports whether it is the entry's first message.
func (c *entryChunk) add(place uint16) (first bool) {
	if c.dense != nil {
		if c.dense[place]++; c.dense[place] == 1 {
			c.living++
			return true
		}
		return false
	}
	n := len(c.sparse)
	if n > 0 && c.sparse[n-1].place == place { // the entry being applied
		c.sparse[n-1].live++
		return false
	}
	at, ok := c.search(place)
	if ok {
		c.sparse[at].live++
		return false
	}
	c.sparse = slices.Insert(c.sparse, at, liveEntry{place: place, live: 1})
	if len(c.sparse) > maxSparse {
		c.dense, c.living = new([entryChunkSize]uint16), len(c.sparse)
		for _, e := range c.sparse {
			c.dense[e.place] = e.live
		}
		c.sparse = nil
	}
	return true
}

// remove returns what is left of the entry, and whether nothing lives in the
// whole chunk.
func (c *entryChunk) remove(place uint16, count int) (left uint16, empty bool) {
	if c.dense == nil {
		at, _ := c.search(place)
		e := &c.sparse[at]
		if e.live -= uint16(count); e.live > 0 {
			return e.live, false
		}
		c.sparse = slices.Delete(c.sparse, at, at+1)
		return 0, len(c.sparse) == 0
	}
	c.dense[place] -= uint16(count)
	if c.dense[place] > 0 {
		return c.dense[place], false
	}
	if c.living--; c.living < minDense {
		for place, live := range c.dense {
			if live > 0 {
				c.sparse = append(c.sparse, liveEntry{uint16(place), live})
			}
		}
		c.dense = nil
	}
	return 0, false
}

// find returns the place of the chunk with that number, or of the first one behind it.
func (t *entryTable) find(number uint64) (at int, ok bool) {
	if at = len(t.chunks) - 1; at < 0 || t.chunks[at].number < number {
		return at + 1, false
	}
	// Unless one behind it is missing, its distance to the last one tells its place.
	if back := t.chunks[at].number - number; back <= uint64(at) && t.chunks[at-int(back)].number == number {
		return at - int(back), true
	}
	return slices.BinarySearchFunc(t.chunks, number, func(p placedChunk, number uint64) int { return cmp.Compare(p.number, number) })
}

func (t *entryTable) chunk(entry uint64) *entryChunk {
	if at, ok := t.find(entry >> entryChunkBits); ok {
		return t.chunks[at].chunk
	}
	return nil
}

func placeOf(entry uint64) uint16 { return uint16(entry & (entryChunkSize - 1)) }

func (t *entryTable) live(entry uint64) int {
	if c := t.chunk(entry); c != nil {
		return int(c.get(placeOf(entry)))
	}
	return 0
}

// add counts a live message of the newest entry, whose data has so many bytes.
func (t *entryTable) add(entry uint64, data, live int) {
	c := t.chunk(entry)
	if c == nil {
		c = t.makeChunk(entry >> entryChunkBits)
	}
	if c.add(placeOf(entry)) && entry != t.counted {
		t.extend(c, entry, storedSize(data))
	}
	c.segments[len(c.segments)-1].live += uint32(live)
}

func (t *entryTable) makeChunk(number uint64) *entryChunk {
	at, ok := t.find(number)
	if !ok {
		t.chunks = slices.Insert(t.chunks, at, placedChunk{number: number})
	}
	c := &entryChunk{}
	t.chunks[at].chunk = c
	return c
}

// remove uncounts a number of live messages of the entry, with what they counted.
func (t *entryTable) remove(entry uint64, count, live int) {
	at, _ := t.find(entry >> entryChunkBits)
	c := t.chunks[at].chunk
	t.shrink(c, entry, live)
	left, empty := c.remove(placeOf(entry), count)
	if left == 0 && entry <= t.reported {
		t.died = append(t.died, entry)
	}
	if empty {
		if c.saved {
			t.emptied = append(t.emptied, t.chunks[at].number)
		}
		t.chunks[at].chunk = nil
	}
}

// trim forgets the chunks in which nothing lives. It moves all the others, so it is done
// with a checkpoint, and not for each chunk of a large stream that is purged.
func (t *entryTable) trim() {
	t.chunks = slices.DeleteFunc(t.chunks, func(p placedChunk) bool { return p.chunk == nil })
}

// dead moves the reported bound up to horizon and returns the dead entries that were
// not reported before.
func (t *entryTable) dead(horizon uint64) []uint64 {
	dead := t.died
	t.died = nil
	for entry := t.reported + 1; entry <= horizon; entry++ {
		if t.live(entry) == 0 {
			dead = append(dead, entry)
		}
	}
	t.reported = max(t.reported, horizon)
	t.settle()
	return dead
}

// HasDead reports whether entries at or below the horizon are known to be dead that Dead has
// not reported yet. After Restore and Stored, these are the entries that the store still has
// although an earlier checkpoint called them dead.
func (m *Machine) HasDead() bool { return len(m.entries.died) > 0 }
