package msgindex

import (
	"encoding/binary"
	"math/bits"
)

// A sealed block is repacked when most of its messages have died, so that only live messages keep
// a row. Otherwise a stream that keeps the last message of many subjects would carry thousands of
// full blocks with a few live messages each.

// keptRows says which positions of a block have a row.
type keptRows struct {
	bits   [blockWords]uint64
	before [blockWords]uint16 // for each word, the number of rows in the words before it
}

func newKept(positions [blockWords]uint64) *keptRows {
	k := &keptRows{bits: positions}
	rows := 0
	for w, word := range k.bits {
		k.before[w] = uint16(rows)
		rows += bits.OnesCount64(word)
	}
	return k
}

// loadKept decodes the bitmap of a page with count positions. It returns nil if that is malformed.
func loadKept(page []byte, count int) *keptRows {
	if len(page) < keptBytes {
		return nil
	}
	var positions [blockWords]uint64
	for w := range positions {
		positions[w] = binary.LittleEndian.Uint64(page[8*w:])
		if used := min(max(count-64*w, 0), 64); used < 64 && positions[w]>>used != 0 {
			return nil
		}
	}
	return newKept(positions)
}

func (k *keptRows) rows() int {
	return int(k.before[blockWords-1]) + bits.OnesCount64(k.bits[blockWords-1])
}

// row returns the row of position i. If i has no row, it returns the previous row, or else the first.
func (b *block) row(i int) int {
	k := b.kept
	if k == nil {
		return i
	}
	word, bit := k.bits[i>>6], uint64(1)<<(i&63)
	n := int(k.before[i>>6]) + bits.OnesCount64(word&(bit-1))
	if word&bit == 0 && n > 0 {
		n--
	}
	return n
}

// rowCount is how many positions of a sealed block have a row.
func (b *block) rowCount() int {
	if b.kept == nil {
		return b.count
	}
	return b.kept.rows()
}

// sparse reports whether the block is worth repacking.
func (b *block) sparse() bool { return b.rows == nil && 2*b.live <= b.rowCount() }

// repack rewrites the block's rows and applies change to the live ones. A sealed block loses its dead
// rows. Scratch is reusable memory, and repack returns the memory to use next time.
func (b *block) repack(scratch *openRows, change func(i int, r *Record)) *openRows {
	open, ttls := b.rows != nil, b.hasTTLs()
	scratch.reset()
	for i := range b.count {
		alive := b.isAlive(i)
		if !open && !alive {
			continue
		}
		r := b.at(i)
		if alive {
			change(i, &r)
		}
		scratch.add(&r)
		if ttls {
			scratch.ttl = append(scratch.ttl, b.ttlAt(i))
		}
	}
	b.pageChanged = true
	if open {
		b.rows, scratch = scratch, b.rows
		return scratch
	}
	var kept *keptRows
	if b.live < b.count {
		kept = newKept(b.alive)
	}
	b.reload(b.encodePage(scratch, kept))
	return scratch
}

// Packer has the block size and the scratch memory that all indexes of a machine share.
type Packer struct {
	size    int
	scratch *openRows
}

// NewPacker returns a Packer for blocks of size messages, from 1 to MaxBlockMessages.
func NewPacker(size int) *Packer { return &Packer{size: size, scratch: &openRows{}} }

func (x *Index) repack(b *block, change func(i int, r *Record)) {
	x.packer.scratch = b.repack(x.packer.scratch, change)
	x.measure(b)
}

// Relocation points messages to the log entry that log compaction has moved them to. It collects
// consecutive messages of one block, so that the block is repacked only once.
type Relocation struct {
	entry   uint64
	index   *Index
	block   *block
	offsets []newOffset // ascending by position
}

type newOffset struct {
	position int
	offset   uint32
}

// RelocateTo returns a Relocation to the given log entry. The caller must Flush it at the end.
func RelocateTo(entry uint64) Relocation { return Relocation{entry: entry} }

// Add records the new offset of a live message. It reports false if this message or a later one of
// its block has just been added.
func (to *Relocation) Add(x *Index, seq uint64, offset uint32) bool {
	b := x.locate(seq)
	if to.block != b {
		to.Flush()
		to.index, to.block, to.offsets = x, b, to.offsets[:0]
	}
	i := int(seq - b.first)
	if n := len(to.offsets); n > 0 && to.offsets[n-1].position >= i {
		return false
	}
	to.offsets = append(to.offsets, newOffset{i, offset})
	return true
}

// Flush rewrites the block of the messages that were added last.
func (to *Relocation) Flush() {
	if to.block == nil {
		return
	}
	to.index.touch(to.block)
	left := to.offsets
	to.index.repack(to.block, func(i int, r *Record) {
		if len(left) > 0 && left[0].position == i {
			r.Entry, r.Offset = to.entry, left[0].offset
			left = left[1:]
		}
	})
}
