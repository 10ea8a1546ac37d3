package machine

import "maps"

// The machine keeps an estimate of the RAM that its state takes, so that the leader can
// refuse what would not fit. A stream or consumer that an entry touches is measured again
// at the end of that entry, from lengths and counters alone. The estimate is no part of the
// replicated state: it may differ a little between members, and no result depends on it.
//
// Maps and large slices are counted as they are right after they grew, so the estimate
// rises evenly and the heap stays below it. BenchmarkMemory compares the two.

// Estimated bytes.
const (
	// rowBytes bounds a message in a packed block of the index.
	rowBytes = 32
	// blockBytes is a block without its rows, and keptRowsBytes its keptRows.
	blockBytes, keptRowsBytes = 640, 160
	// subjectBytes is an element of subjectTable.list, and subjectKeyBytes one of its map.
	subjectBytes, subjectKeyBytes = 60, 61
	// idBytes is a message ID in a dedupPage, and idKeyBytes one in the map of the window.
	idBytes, idKeyBytes = 40, 92
	// deliveredBytes and timerBytes are the sizes of these types.
	deliveredBytes, timerBytes = 40, 24
	// An element of the other maps: Stream.schedules, Consumer.exhausted, Stream.fast,
	// Stream.rolled and subjectHeads.first.
	scheduleBytes, exhaustedBytes, fastBatchBytes, rolledBytes, headBytes = 92, 42, 256, 96, 61
	// streamBytes and consumerBytes include what the leader's front end keeps.
	streamBytes, consumerBytes = 3072, 2560
	// patternBytes is a subject of a stream, with its subscription in the NATS server, and
	// filterBytes a filter of a consumer.
	patternBytes, filterBytes = 2560, 320
	// A configuration is kept decoded and as JSON, and a checkpoint copies it.
	configCopies, metadataKeyBytes = 3, 96
)

// textBytes is what the allocator takes for a string of that length, or a little more.
func textBytes(length int) int64 { return int64(length+length/8+15) &^ 15 }

// memoryEstimate is the sum over all streams and consumers and the entry table.
type memoryEstimate struct {
	total   int64
	entries int64 // of total
	limit   int64 // see LimitMemory; 0: none
	// Touched since they were measured.
	streams   []*Stream
	consumers []*Consumer
}

// memoryShare is the part of memoryEstimate.total of one stream or consumer.
type memoryShare struct {
	bytes int64
	stale bool // it is listed in the memoryEstimate
}

// Memory is an estimate of the RAM that the state takes, in bytes. It costs nothing.
func (m *Machine) Memory() int64 { return m.memory.total }

// LimitMemory sets the bytes beyond which the machine gives up lookup tables that only
// make it faster (see subjectHeads). It changes no result.
func (m *Machine) LimitMemory(bytes int64) { m.memory.limit = bytes }

func (e *memoryEstimate) touchStream(s *Stream) {
	if !s.memory.stale {
		s.memory.stale = true
		e.streams = append(e.streams, s)
	}
}

func (e *memoryEstimate) touchConsumer(c *Consumer) {
	if !c.memory.stale {
		c.memory.stale = true
		e.consumers = append(e.consumers, c)
	}
}

// update measures the streams and consumers that were touched.
func (e *memoryEstimate) update() {
	for _, s := range e.streams {
		s.subjects.shrink()
		s.dedup.seen = shrunk(s.dedup.seen, &s.dedup.peak)
		s.schedules = shrunk(s.schedules, &s.peakSchedules)
		e.set(&s.memory, measureStream(s))
	}
	for _, c := range e.consumers {
		if c.deleted { // Machine.changes refers to it until the next checkpoint
			c.pending, c.due, c.final, c.exhausted, c.skips = pendingList{}, timerHeap{}, timerHeap{}, nil, nil
		}
		c.exhausted = shrunk(c.exhausted, &c.peakExhausted)
		e.set(&c.memory, measureConsumer(c))
	}
	clear(e.streams)
	clear(e.consumers)
	e.streams, e.consumers = e.streams[:0], e.consumers[:0]
}

func (e *memoryEstimate) set(share *memoryShare, bytes int64) {
	e.total += bytes - share.bytes
	*share = memoryShare{bytes: bytes}
}

// measureEntries walks the chunks of the entry table, so only a checkpoint calls it.
func (e *memoryEstimate) measureEntries(t *entryTable) {
	const chunkBytes, liveEntryBytes, segmentSize = 112, 4, 12
	bytes := 0
	for _, p := range t.chunks {
		bytes += chunkBytes + cap(p.chunk.sparse)*liveEntryBytes + cap(p.chunk.segments)*segmentSize
		if p.chunk.dense != nil {
			bytes += 2 * entryChunkSize
		}
	}
	e.total += int64(bytes) - e.entries
	e.entries = int64(bytes)
}

// measureAll makes the estimate of a machine that was restored.
func (e *memoryEstimate) measureAll(m *Machine) {
	for _, s := range m.byID {
		for _, b := range s.index.blocks {
			s.index.measure(b)
		}
		e.touchStream(s)
	}
	for _, c := range m.consumers {
		e.touchConsumer(c)
	}
	e.update()
	e.measureEntries(&m.entries)
}

func measureStream(s *Stream) int64 {
	if s.deleted {
		return 0
	}
	bytes := streamConfigBytes(s.config, len(s.encoded)) + s.index.memory() + s.subjects.memory() + s.dedup.memory()
	return bytes + int64(s.peakSchedules*scheduleBytes+cap(s.scheduled.items)*timerBytes+
		len(s.fast)*fastBatchBytes+len(s.rolled)*rolledBytes+8*cap(s.review.previous)+len(s.lastID))
}

func measureConsumer(c *Consumer) int64 {
	if c.deleted {
		return 0
	}
	return consumerConfigBytes(c.config, len(c.encoded)) + c.matches.memory() + int64(cap(c.pending.items)*deliveredBytes+
		(cap(c.due.items)+cap(c.final.items))*timerBytes+c.peakExhausted*exhaustedBytes+8*cap(c.skips))
}

// measure counts a block again after its page or its chain changed.
func (x *index) measure(b *block) {
	bytes := blockBytes + textBytes(cap(b.page)) + int64(4*cap(b.next))
	if b.kept != nil {
		bytes += keptRowsBytes
	}
	x.blockBytes += bytes - int64(b.measured)
	b.measured = int32(bytes)
}

func (x *index) memory() int64 {
	bytes := x.blockBytes + x.spare.memory()
	if n := len(x.blocks); n > 0 {
		bytes += x.blocks[n-1].rows.memory()
	}
	return bytes
}

func (o *openRows) memory() int64 {
	if o == nil {
		return 0
	}
	const headers = 8 * 24
	return int64(headers + 4*(3*cap(o.offset)+cap(o.ttl)) + 2*2*cap(o.slot) + 2*8*cap(o.entry))
}

// memory counts the names twice. A checkpoint may have to copy all of them at once, and a
// restart reads them from pages that still hold the names that were released: so the second
// share stays until the table is dropped.
func (t *subjectTable) memory() int64 {
	return int64(len(t.list)*subjectBytes+t.peak*subjectKeyBytes+4*cap(t.free)) + t.nameBytes + t.peakNameBytes + t.lastless.memory()
}

func (t *subjectTable) shrink() {
	t.ids = shrunk(t.ids, &t.peak)
	t.peakNameBytes = max(t.peakNameBytes, t.nameBytes)
}

// memory counts the IDs twice, as a checkpoint may have to copy all of them at once.
func (w *dedupWindow) memory() int64 { return w.pageBytes + int64(w.peak*idKeyBytes) }

func dedupPageShare(id string) int64 { return idBytes + 2*textBytes(len(id)) }

func (s *idSet) memory() int64 {
	if s == nil {
		return 0
	}
	return int64(8*cap(s.chunks) + s.allocated*idsPerChunk/8)
}

// A map keeps the memory of its largest size. One that had more than minShrink elements is
// copied when a quarter is left, unless that is more than maxShrink: the copy would hold up
// the entry.
const minShrink, maxShrink = 1024, 1 << 16

// shrunk returns the map or a smaller copy. Peak follows the size that the map has memory for.
func shrunk[K comparable, V any](m map[K]V, peak *int) map[K]V {
	if m == nil {
		*peak = 0
	}
	if *peak = max(*peak, len(m)); *peak <= minShrink || len(m) > min(*peak/4, maxShrink) {
		return m
	}
	small := make(map[K]V, len(m)) // maps.Clone would keep the size
	maps.Copy(small, m)
	*peak = len(m)
	return small
}

// headsFit reports whether the state, the subjectHeads of all streams and so many more bytes
// are within the limit.
func (m *Machine) headsFit(more int64) bool {
	if m.memory.limit == 0 {
		return true
	}
	bytes := m.memory.total + more
	for _, s := range m.headed {
		for _, h := range s.subjects.heads {
			bytes += int64(len(h.first)*headBytes + 8*cap(h.beside))
		}
	}
	return bytes <= m.memory.limit
}
