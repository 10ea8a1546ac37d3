package logspace

import (
	"cmp"
	"math"
	"slices"
)

const (
	entryChunkBits = 12
	// ChunkSize is the number of consecutive entries whose segments share a checkpoint key.
	ChunkSize = 1 << entryChunkBits
	// A chunk keeps its counts in an array while more than minDense entries are live, and in a
	// list while at most maxSparse are. An old live entry among dead ones therefore costs little.
	minDense, maxSparse = 64, 256
)

// Table counts the live messages of every log entry. An entry without live messages is dead and may
// leave the log. The zero value is the table of an empty log.
type Table struct {
	chunks []placedChunk // ascending
	// Dead has returned every entry at or below reported, except live entries and those in died.
	reported uint64
	died     []uint64 // entries at or below reported that died since the last call of Dead
	deferred []func() // see RemoveLater

	// See segments.go.
	newest  uint64                // the last entry that got a message
	counted uint64                // the last entry whose size the last segment includes; 0 if that segment is gone
	settled uint64                // usage sums up the segments that begin below this entry
	usage   [sixteenths + 1]usage // by the fraction of the segment that is in use
	removed int64                 // live bytes that have died or moved since the table was created
	emptied []uint64              // chunks that a checkpoint has written and that are now dead

	// See surplus.go.
	all    usage // of all segments, settled or not
	growth growth
}

// placedChunk is the chunk of the entries from number<<entryChunkBits on.
type placedChunk struct {
	number uint64
	chunk  *entryChunk // nil if all its entries are dead; see trim
}

// entryChunk holds the counts of ChunkSize consecutive entries, of which at least one is live.
type entryChunk struct {
	dense  *[ChunkSize]uint16 // nil: sparse has the counts
	sparse []liveEntry        // ascending, none zero
	living int                // entries with live messages, while dense

	segments []segment // ascending
	hint     int       // segment of the last lookup
	changed  bool      // a segment changed since the last checkpoint
	saved    bool      // a checkpoint has written the segments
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

// add counts a message, and reports whether it is the entry's first live message.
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
		c.dense, c.living = new([ChunkSize]uint16), len(c.sparse)
		for _, e := range c.sparse {
			c.dense[e.place] = e.live
		}
		c.sparse = nil
	}
	return true
}

// remove subtracts count messages from an entry. It returns the entry's remaining messages, and
// whether the whole chunk is dead.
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

// find returns the index of the chunk with that number, or else the index of the next chunk.
func (t *Table) find(number uint64) (at int, ok bool) {
	if at = len(t.chunks) - 1; at < 0 || t.chunks[at].number < number {
		return at + 1, false
	}
	// If no later chunk is missing, the distance from the last chunk gives the index.
	if back := t.chunks[at].number - number; back <= uint64(at) && t.chunks[at-int(back)].number == number {
		return at - int(back), true
	}
	return slices.BinarySearchFunc(t.chunks, number, func(p placedChunk, number uint64) int { return cmp.Compare(p.number, number) })
}

func (t *Table) chunk(entry uint64) *entryChunk {
	if at, ok := t.find(entry >> entryChunkBits); ok {
		return t.chunks[at].chunk
	}
	return nil
}

func placeOf(entry uint64) uint16 { return uint16(entry & (ChunkSize - 1)) }

// Live returns the number of live messages of an entry, including those of deferred removals.
func (t *Table) Live(entry uint64) int {
	if c := t.chunk(entry); c != nil {
		return int(c.get(placeOf(entry)))
	}
	return 0
}

// Add counts a live message of the newest entry. Data is the length of the entry's data, and live
// is the MessageSize of the message.
func (t *Table) Add(entry uint64, data, live int) {
	c := t.ensureChunk(entry >> entryChunkBits)
	if c.add(placeOf(entry)) && entry != t.counted {
		t.extend(c, entry, storedSize(data))
	}
	g := &c.segments[len(c.segments)-1]
	g.live += uint32(live)
	g.messages++
	t.all.live += int64(live)
}

// ensureChunk returns the chunk with that number, and creates it if it is missing or dead.
func (t *Table) ensureChunk(number uint64) *entryChunk {
	at, ok := t.find(number)
	if !ok {
		t.chunks = slices.Insert(t.chunks, at, placedChunk{number: number})
	}
	if t.chunks[at].chunk == nil {
		t.chunks[at].chunk = &entryChunk{}
	}
	return t.chunks[at].chunk
}

// Remove subtracts count messages from an entry. Live is the sum of their MessageSize.
func (t *Table) Remove(entry uint64, count, live int) {
	at, _ := t.find(entry >> entryChunkBits)
	c := t.chunks[at].chunk
	t.shrink(c, entry, count, live)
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

// RemoveLater defers a function that calls Remove. A purge drops all blocks of a stream at once,
// but subtracting ten million messages takes a second, in which no entry could be applied.
func (t *Table) RemoveLater(remove func()) { t.deferred = append(t.deferred, remove) }

// CatchUp runs at most limit deferred removals, and reports whether none is left.
func (t *Table) CatchUp(limit int) (done bool) {
	for ; limit > 0 && len(t.deferred) > 0; limit-- {
		last := len(t.deferred) - 1
		t.deferred[last]()
		t.deferred[last] = nil
		t.deferred = t.deferred[:last]
	}
	if len(t.deferred) == 0 {
		t.deferred = nil
	}
	return t.deferred == nil
}

// trim removes the dead chunks from the list. It moves all other chunks, so it runs once for a
// checkpoint and not for each chunk of a large purge.
func (t *Table) trim() {
	t.chunks = slices.DeleteFunc(t.chunks, func(p placedChunk) bool { return p.chunk == nil })
}

// Dead returns the dead entries at or below horizon that it has not returned before. It first runs
// all deferred removals.
func (t *Table) Dead(horizon uint64) []uint64 {
	t.CatchUp(math.MaxInt)
	dead := t.died
	t.died = nil
	for entry := t.reported + 1; entry <= horizon; entry++ {
		if t.Live(entry) == 0 {
			dead = append(dead, entry)
		}
	}
	t.reported = max(t.reported, horizon)
	t.growth.pass(t.reported)
	t.settle()
	return dead
}

// HasDead reports whether an entry at or below the last horizon has died since Dead was called.
func (t *Table) HasDead() bool { return len(t.died) > 0 }

// ReportAgain makes the next call of Dead return an entry below the horizon, if the entry is dead.
func (t *Table) ReportAgain(entry uint64) {
	if t.Live(entry) == 0 {
		t.died = append(t.died, entry)
	}
}

// Memory returns the estimated RAM in bytes. It visits all chunks, and may be called only directly
// after Checkpoint or FinishRestore.
func (t *Table) Memory() int64 {
	const chunkBytes, liveEntryBytes, segmentSize = 112, 4, 12
	bytes := 0
	for _, p := range t.chunks {
		bytes += chunkBytes + cap(p.chunk.sparse)*liveEntryBytes + cap(p.chunk.segments)*segmentSize
		if p.chunk.dense != nil {
			bytes += 2 * ChunkSize
		}
	}
	return int64(bytes)
}
