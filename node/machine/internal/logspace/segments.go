package logspace

import (
	"math"
	"slices"
	"sort"
)

// The table measures the use of the log by segments, which are runs of consecutive entries. Small
// entries share a segment, because the space of one small dead entry between live ones in the same
// page of the file cannot be reused.

// The sizes of segments and entries.
const (
	// segmentBytes is the largest segment of several entries. A larger entry is its own segment.
	segmentBytes = 16 << 10
	// The store needs about entryOverhead bytes for an entry besides its data, and one more
	// byte for every pieceShare bytes of data.
	entryOverhead = 66
	pieceShare    = 100
	// An entry with at least largeEntryBytes of data gets whole blocks of the store's segment file.
	largeEntryBytes = 16 << 10
	blockBytes      = 4 << 10
	// messageOverhead is what MessageSize counts beside the subject and the content.
	messageOverhead = 30
	// sixteenths is the unit in which the use of a segment is measured.
	sixteenths = 16
)

// segment is a run of entries of one chunk. It ends where the next segment begins.
type segment struct {
	place    uint16 // of its first entry
	messages uint16 // that are live; an entry has at most MaxSlots
	size     uint32 // bytes that its entries take in the store, including dead entries
	live     uint32 // sum of the MessageSize of its live messages; 0 only if there are none
}

// fraction returns how many sixteenths of the segment are in use.
func (g *segment) fraction() int {
	return int(min(uint64(g.live)*sixteenths/uint64(g.size), sixteenths))
}

// allocated returns the segment's size, with the unused end of the last block if it is a large entry.
// Checkpoints hold the size without that end, so it is derived here by inverting storedSize.
func (g *segment) allocated() int64 {
	size := int64(g.size)
	data := size - entryOverhead
	data -= data / (pieceShare + 1)
	if data < largeEntryBytes {
		return size
	}
	blocks := (data + blockBytes - 1) / blockBytes
	return max(size, blocks*blockBytes+entryOverhead)
}

// usage sums up segments.
type usage struct{ stored, live int64 }

// storedSize estimates the bytes that an entry with that much data takes in the store.
func storedSize(data int) uint32 {
	return uint32(min(data+data/pieceShare+entryOverhead, math.MaxUint32/2))
}

// MessageSize returns the bytes that a message counts as live data. JetStream's file store counts
// the same.
func MessageSize(subject int, content uint32) int { return subject + int(content>>1) + messageOverhead }

// segmentOf returns the index of an entry's segment, or -1.
func (c *entryChunk) segmentOf(place uint16) int {
	if n := len(c.segments); c.hint < n && c.segments[c.hint].place <= place && (c.hint+1 == n || c.segments[c.hint+1].place > place) {
		return c.hint
	}
	c.hint = sort.Search(len(c.segments), func(i int) bool { return c.segments[i].place > place }) - 1
	at := c.hint
	c.hint = max(at, 0)
	return at
}

// extend adds a new entry with live messages to the segments. Entries come in log order.
func (t *Table) extend(c *entryChunk, entry uint64, size uint32) {
	n := len(c.segments)
	if n > 0 && c.segments[n-1].size+size <= segmentBytes && entry&^(ChunkSize-1)|uint64(c.segments[n-1].place) >= t.settled {
		c.segments[n-1].size += size
	} else {
		c.segments = append(c.segments, segment{place: placeOf(entry), size: size})
		c.hint = n
	}
	c.changed = true
	t.all.stored += int64(size)
	t.newest, t.counted = entry, entry
}

// shrink subtracts messages from an entry's segment, and removes the segment if none are left.
func (t *Table) shrink(c *entryChunk, entry uint64, count, live int) {
	at := c.segmentOf(placeOf(entry))
	g := &c.segments[at]
	settled := entry < t.settled
	if settled {
		t.tally(g, -1)
	}
	g.live -= uint32(live)
	g.messages -= uint16(count)
	t.removed += int64(live)
	t.all.live -= int64(live)
	if g.live == 0 {
		t.all.stored -= int64(g.size)
	}
	if g.live == 0 && at == len(c.segments)-1 && c == t.chunk(t.counted) {
		t.counted = 0 // that entry was in this segment, whichever entry died last
	}
	switch {
	case g.live == 0 && at == 0:
		c.segments = c.segments[1:]
	case g.live == 0:
		c.segments = slices.Delete(c.segments, at, at+1)
	case settled:
		t.tally(g, 1)
	}
}

func (t *Table) tally(g *segment, sign int64) {
	u := &t.usage[g.fraction()]
	u.stored += sign * int64(g.size)
	u.live += sign * int64(g.live)
}

// settle adds those segments to usage whose entries are all at or below the reported horizon. Only
// such segments can free space.
func (t *Table) settle() {
	for t.settled <= t.reported {
		first := t.settled &^ (ChunkSize - 1)
		end := first + ChunkSize - 1
		if i, ok := t.find(t.settled >> entryChunkBits); !ok { // skip to the next chunk
			end = t.reported
			if i < len(t.chunks) {
				end = t.chunks[i].number<<entryChunkBits - 1
			}
		} else if c := t.chunks[i].chunk; c != nil {
			place := placeOf(t.settled)
			at := sort.Search(len(c.segments), func(i int) bool { return c.segments[i].place >= place })
			if at+1 < len(c.segments) {
				end = first + uint64(c.segments[at+1].place) - 1
			} else if t.newest <= t.reported { // nothing will be added to the last segment
				end = min(end, t.reported)
			}
			if end > t.reported {
				return
			}
			if at < len(c.segments) {
				t.tally(&c.segments[at], 1)
			}
		}
		t.settled = min(end, t.reported) + 1
	}
}
