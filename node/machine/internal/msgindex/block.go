package msgindex

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"holdfast/internal/heap"
	"holdfast/node/machine/internal/idset"
)

// MaxBlockMessages is the most messages that a block holds. blockWords is the number of words in
// its liveness bitmap.
const (
	MaxBlockMessages = 1024
	blockWords       = MaxBlockMessages / 64
)

// The columns of a block. The columns up to columnRun have one number for each message, the others
// one for each run. A run is consecutive messages of one log entry. The messages of a mirror have
// their own timestamps, so each of them is a run.
const (
	columnOffset  = iota // of the command in the entry's data
	columnContent        // see Record.Content
	columnSubject        // ID in the stream's subject table
	columnSlot           // of the command in the entry
	columnTTL            // see package msgttl; all zero in most streams, which takes no space
	columnRun            // which run the message belongs to
	columnEntry          // log index of the run
	columnStamp          // Record.Timestamp of the run
	blockColumns
)

// Record is the index's row for one message.
type Record struct {
	Entry     uint64 // log index
	Timestamp int64  // of the entry, or derived from the origin's; see Time
	Offset    uint32 // of the publish command in the entry's data
	Content   uint32 // see command.ContentOf
	Subject   uint32 // ID
	Slot      uint16 // of the publish command
}

// Time returns the message's own timestamp, which is Timestamp plus Slot.
func (r *Record) Time() int64 { return int64(r.Slot) + r.Timestamp }

// Footprint has the fields of a Record by which a message is counted. A purge decodes only these.
type Footprint struct {
	Entry            uint64
	Content, Subject uint32
}

// block indexes messages with consecutive sequences. The last block of a stream is open and grows.
// A full block is sealed: its columns are packed into a page. After that, only its liveness bitmap
// changes, unless the block is repacked.
type block struct {
	first uint64 // sequence of position 0
	count int    // positions in use, at most MaxBlockMessages
	live  int    // bits set in alive; never above count
	alive [blockWords]uint64

	rows     *openRows // nil once sealed
	page     []byte    // nil while open
	cols     [blockColumns]column
	runs     int
	everyRun bool      // every row is its own run
	kept     *keptRows // the positions of a sealed block that have a row; nil for all
	next     []uint32  // see chain.go; nil if no link is known

	// No message's TTL ends before ttlDue. It is 0 if the block is not in Index.ttls.
	ttlDue      int64
	ttlPosition heap.Position

	measured int32 // the block's share of Index.blockBytes

	// listed is the number of the checkpoint that will capture the block, or 0 if the block has
	// not changed since it was captured.
	listed      uint64
	pageChanged bool // the columns differ from the page in the checkpoint
	pageSaved   bool // a checkpoint has written the page
	aliveSaved  bool // a checkpoint has written the bitmap
}

// openRows are the columns of an open block. The stream's next block reuses their memory.
type openRows struct {
	offset, content, subject []uint32
	ttl                      []uint32 // empty until a message has a TTL
	slot, run                []uint16
	entry                    []uint64
	timestamp                []int64
}

func (o *openRows) reset() {
	o.offset, o.content, o.subject = o.offset[:0], o.content[:0], o.subject[:0]
	o.ttl, o.slot, o.run = o.ttl[:0], o.slot[:0], o.run[:0]
	o.entry, o.timestamp = o.entry[:0], o.timestamp[:0]
}

// add appends to all columns except ttl.
func (o *openRows) add(r *Record) {
	if n := len(o.entry); n == 0 || o.entry[n-1] != r.Entry || o.timestamp[n-1] != r.Timestamp {
		o.entry = append(o.entry, r.Entry)
		o.timestamp = append(o.timestamp, r.Timestamp)
	}
	o.offset = append(o.offset, r.Offset)
	o.content = append(o.content, r.Content)
	o.subject = append(o.subject, r.Subject)
	o.slot = append(o.slot, r.Slot)
	o.run = append(o.run, uint16(len(o.entry)-1))
}

func (o *openRows) memory() int64 {
	if o == nil {
		return 0
	}
	const headers = 8 * 24
	return int64(headers + 4*(3*cap(o.offset)+cap(o.ttl)) + 2*2*cap(o.slot) + 2*8*cap(o.entry))
}

func (b *block) end() uint64 { return b.first + uint64(b.count) }

func (b *block) isAlive(i int) bool { return b.alive[i>>6]&(1<<(i&63)) != 0 }

// add appends a message. The block must be open and not full.
func (b *block) add(r *Record) {
	o := b.rows
	o.add(r)
	if len(o.ttl) > 0 {
		o.ttl = append(o.ttl, 0)
	}
	b.alive[b.count>>6] |= 1 << (b.count & 63)
	b.count++
	b.live++
}

// addDead appends a sequence that never had a message. It repeats the last row, which packs best.
// The block must not be empty.
func (b *block) addDead() {
	last := b.at(b.count - 1)
	b.add(&last)
	b.kill(b.count - 1)
}

func (b *block) kill(i int) {
	b.alive[i>>6] &^= 1 << (i & 63)
	b.live--
}

// at returns the row of position i, live or not. For a position without a row it returns a nearby
// row, so that the timestamps of all positions ascend.
func (b *block) at(i int) Record {
	if o := b.rows; o != nil {
		run := o.run[i]
		return Record{Entry: o.entry[run], Timestamp: o.timestamp[run], Offset: o.offset[i], Content: o.content[i], Subject: o.subject[i], Slot: o.slot[i]}
	}
	i = b.row(i)
	run := b.runOf(i)
	return Record{
		Entry:     b.cols[columnEntry].get(b.page, run),
		Timestamp: int64(b.cols[columnStamp].get(b.page, run)),
		Offset:    uint32(b.cols[columnOffset].get(b.page, i)),
		Content:   uint32(b.cols[columnContent].get(b.page, i)),
		Subject:   uint32(b.cols[columnSubject].get(b.page, i)),
		Slot:      uint16(b.cols[columnSlot].get(b.page, i)),
	}
}

func (b *block) footprintAt(i int) Footprint {
	if o := b.rows; o != nil {
		return Footprint{Entry: o.entry[o.run[i]], Content: o.content[i], Subject: o.subject[i]}
	}
	i = b.row(i)
	return Footprint{
		Entry:   b.cols[columnEntry].get(b.page, b.runOf(i)),
		Content: uint32(b.cols[columnContent].get(b.page, i)),
		Subject: uint32(b.cols[columnSubject].get(b.page, i)),
	}
}

// runOf returns the run of a row of a sealed block.
func (b *block) runOf(row int) int {
	if b.everyRun {
		return row
	}
	return int(b.cols[columnRun].get(b.page, row))
}

// runCount returns the number of runs, including those without live messages.
func (b *block) runCount() int {
	if b.rows != nil {
		return len(b.rows.entry)
	}
	return b.runs
}

// runEntry is the log index of a run.
func (b *block) runEntry(run int) uint64 {
	if b.rows != nil {
		return b.rows.entry[run]
	}
	return b.cols[columnEntry].get(b.page, run)
}

func (b *block) subjectAt(i int) uint32 {
	if b.rows != nil {
		return b.rows.subject[i]
	}
	return uint32(b.cols[columnSubject].get(b.page, b.row(i)))
}

// nextAlive returns the first live position at or after i, or -1.
func (b *block) nextAlive(i int) int {
	if i >= b.count {
		return -1
	}
	word := b.alive[i>>6] &^ (1<<(i&63) - 1)
	for w := i >> 6; ; {
		if word != 0 {
			return w<<6 + bits.TrailingZeros64(word)
		}
		if w++; w == blockWords {
			return -1
		}
		word = b.alive[w]
	}
}

// nextDead returns the first position at or after i without a live message, or count.
func (b *block) nextDead(i int) int {
	for ; i < b.count; i = (i | 63) + 1 {
		if word := ^b.alive[i>>6] >> (i & 63); word != 0 {
			return min(i+bits.TrailingZeros64(word), b.count)
		}
	}
	return b.count
}

// previousAlive returns the last live position at or before i, or -1.
func (b *block) previousAlive(i int) int {
	if i = min(i, b.count-1); i < 0 {
		return -1
	}
	word := b.alive[i>>6] & (^uint64(0) >> (63 - i&63))
	for w := i >> 6; ; {
		if word != 0 {
			return w<<6 + 63 - bits.LeadingZeros64(word)
		}
		if w--; w < 0 {
			return -1
		}
		word = b.alive[w]
	}
}

// mayHold reports whether the subject column can contain id.
func (b *block) mayHold(id uint32) bool {
	if b.rows != nil {
		return true
	}
	c := &b.cols[columnSubject]
	return uint64(id) >= c.base && uint64(id)-c.base <= c.mask
}

// nextOf returns the first live position at or after i with that subject.
func (b *block) nextOf(i int, id uint32) int {
	if !b.mayHold(id) {
		return -1
	}
	if b.rows == nil && b.kept == nil {
		return b.nextInColumn(i, id)
	}
	for i = b.nextAlive(i); i >= 0; i = b.nextAlive(i + 1) {
		if b.subjectAt(i) == id {
			return i
		}
	}
	return -1
}

// nextInColumn is nextOf for a sealed block in which every position has a row. A search for one
// subject among many spends its time here.
func (b *block) nextInColumn(i int, id uint32) int {
	c := &b.cols[columnSubject]
	if c.width == 0 {
		return b.nextAlive(i)
	}
	width, distance := int(c.width), uint64(id)-c.base
	if width == 1 {
		for column := b.page[c.start:c.end(b.count)]; i < b.count; i++ {
			skip := bytes.IndexByte(column[i:], byte(distance))
			if skip < 0 {
				break
			}
			if i += skip; b.isAlive(i) {
				return i
			}
		}
		return -1
	}
	// One load has several numbers. Subtracting 1 from each of their differences sets the top bit of one that is 0.
	numbers, ones := 8/width, uint64(0)
	for range numbers {
		ones = ones<<(8*width) | 1
	}
	wanted, tops := distance*ones, ones<<(8*width-1)
	for ; i < b.count; i += numbers {
		differences := binary.LittleEndian.Uint64(b.page[int(c.start)+i*width:]) ^ wanted
		if (differences-ones)&^differences&tops == 0 {
			continue
		}
		for k := i; k < min(i+numbers, b.count); k++ {
			if c.get(b.page, k) == uint64(id) && b.isAlive(k) {
				return k
			}
		}
	}
	return -1
}

// previousOf returns the last live position at or before i with that subject.
func (b *block) previousOf(i int, id uint32) int {
	if !b.mayHold(id) {
		return -1
	}
	for i = b.previousAlive(i); i >= 0; i = b.previousAlive(i - 1) {
		if b.subjectAt(i) == id {
			return i
		}
	}
	return -1
}

// nextIn returns the first live position at or after i whose subject is in ids.
func (b *block) nextIn(i int, ids *idset.Set) int {
	w := i>>6 + 1
	for i = b.nextAlive(i); i >= 0 && i < w<<6; i = b.nextAlive(i + 1) { // most filters match a message nearby
		if ids.Has(b.subjectAt(i)) {
			return i
		}
	}
	for ; w<<6 < b.count; w++ {
		if found := b.wordIn(w, ids); found != 0 {
			return w<<6 + bits.TrailingZeros64(found)
		}
	}
	return -1
}

// wordIn returns a word of the liveness bitmap with only the positions whose subject is in ids. A scan for a wildcard
// spends its time here.
func (b *block) wordIn(w int, ids *idset.Set) (found uint64) {
	left := b.alive[w]
	if b.rows == nil && b.kept == nil && bits.OnesCount64(left) > 16 { // testing the dead ones too is faster then
		c := &b.cols[columnSubject]
		numbers, width := b.page[int(c.start)+w<<6*int(c.width):], int(c.width)
		return left & ids.Among(bits.Len64(left), numbers, width, uint32(c.base))
	}
	for ; left != 0; left &= left - 1 {
		if ids.Has(b.subjectAt(w<<6 + bits.TrailingZeros64(left))) {
			found |= left & -left
		}
	}
	return found
}
