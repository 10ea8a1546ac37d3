package msgindex

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// A page is the packed form of a block:
//
//	| first sequence (8) | messages (4) | rows (4) | runs (4) | base (8) and width (1) of each column |
//	| bitmap of the positions with a row, only if rows < messages | columns | padding (8) |
const pageHeader = 8 + 3*4 + blockColumns*9

const keptBytes = 8 * blockWords

// encodePage packs the rows into a page. Kept says which positions have a row; nil means all.
func (b *block) encodePage(o *openRows, kept *keptRows) []byte {
	rows, start := len(o.offset), pageHeader
	if kept != nil {
		start += keptBytes
	}
	cols := [blockColumns]column{columnOffset: measure(o.offset, start)}
	cols[columnContent] = measure(o.content, cols[columnOffset].end(rows))
	cols[columnSubject] = measure(o.subject, cols[columnContent].end(rows))
	cols[columnSlot] = measure(o.slot, cols[columnSubject].end(rows))
	cols[columnTTL] = measure(o.ttl, cols[columnSlot].end(rows))
	runs := o.run
	if len(o.entry) == rows { // message i is run i
		runs = nil
	}
	cols[columnRun] = measure(runs, cols[columnTTL].end(rows))
	cols[columnEntry] = measure(o.entry, cols[columnRun].end(len(runs)))
	cols[columnStamp] = measure(o.timestamp, cols[columnEntry].end(len(o.entry)))
	end := cols[columnStamp].end(len(o.entry))

	page := make([]byte, end+columnPadding, end+columnPadding+checkpoint.TrailerSize)
	binary.LittleEndian.PutUint64(page, b.first)
	binary.LittleEndian.PutUint32(page[8:], uint32(b.count))
	binary.LittleEndian.PutUint32(page[12:], uint32(rows))
	binary.LittleEndian.PutUint32(page[16:], uint32(len(o.entry)))
	for i := range cols {
		binary.LittleEndian.PutUint64(page[20+9*i:], cols[i].base)
		page[20+9*i+8] = cols[i].width
	}
	if kept != nil {
		for w, word := range kept.bits {
			binary.LittleEndian.PutUint64(page[pageHeader+8*w:], word)
		}
	}
	put(&cols[columnOffset], page, o.offset)
	put(&cols[columnContent], page, o.content)
	put(&cols[columnSubject], page, o.subject)
	put(&cols[columnSlot], page, o.slot)
	put(&cols[columnTTL], page, o.ttl)
	put(&cols[columnRun], page, runs)
	put(&cols[columnEntry], page, o.entry)
	put(&cols[columnStamp], page, o.timestamp)
	return page
}

// seal packs the columns and returns the rows' memory for the next block.
func (b *block) seal() *openRows {
	rows := b.rows
	b.reload(b.encodePage(rows, nil))
	rows.reset()
	return rows
}

// reload loads a page that was just encoded, which cannot fail.
func (b *block) reload(page []byte) {
	if err := b.load(page); err != nil {
		panic("machine: " + err.Error())
	}
}

// load turns the block into a sealed block that reads from page. It leaves the liveness bitmap alone.
func (b *block) load(page []byte) error {
	if len(page) < pageHeader+columnPadding {
		return fmt.Errorf("decode block: %w", protocol.ErrMalformed)
	}
	count, rows, runs := int(binary.LittleEndian.Uint32(page[8:])), int(binary.LittleEndian.Uint32(page[12:])), int(binary.LittleEndian.Uint32(page[16:]))
	if count < 1 || count > MaxBlockMessages || rows < 1 || rows > count || runs < 1 || runs > rows {
		return fmt.Errorf("decode block: %w", protocol.ErrMalformed)
	}
	var kept *keptRows
	end := pageHeader
	if rows < count {
		if kept = loadKept(page[pageHeader:], count); kept == nil || kept.rows() != rows {
			return fmt.Errorf("decode block: %w", protocol.ErrMalformed)
		}
		end += keptBytes
	}
	var cols [blockColumns]column
	for i := range cols {
		width := page[20+9*i+8]
		if width > 8 {
			return fmt.Errorf("decode block: %w", protocol.ErrMalformed)
		}
		cols[i] = newColumn(binary.LittleEndian.Uint64(page[20+9*i:]), width, end)
		switch {
		case i == columnRun && runs == rows:
			// left out
		case i <= columnRun:
			end = cols[i].end(rows)
		default:
			end = cols[i].end(runs)
		}
	}
	if len(page) != end+columnPadding {
		return fmt.Errorf("decode block: %w", protocol.ErrMalformed)
	}
	b.first, b.count, b.runs = binary.LittleEndian.Uint64(page), count, runs
	b.page, b.cols, b.kept, b.rows = page, cols, kept, nil
	b.everyRun = runs == rows
	return nil
}

// reopen turns a sealed block that is not full back into an open one.
func (b *block) reopen() {
	rows := &openRows{}
	for i := range b.count {
		r := b.at(i)
		rows.add(&r)
		if b.hasTTLs() {
			rows.ttl = append(rows.ttl, b.ttlAt(i))
		}
	}
	b.rows, b.page, b.kept = rows, nil, nil
}

// columnPadding follows the last column of a page, so that any number can be
// read with one eight-byte load.
const columnPadding = 8

// column describes a list of numbers in a page. Each number is stored as its distance from the
// smallest one, in as many bytes as the largest distance needs. Equal numbers take no space.
type column struct {
	base  uint64 // the smallest number
	mask  uint64 // the low 8*width bits
	start uint32 // where in the page the distances begin
	width uint8  // bytes per distance, 0 to 8
}

func (c *column) get(page []byte, i int) uint64 {
	at := int(c.start) + i*int(c.width)
	return c.base + binary.LittleEndian.Uint64(page[at:])&c.mask
}

// end returns the offset at which a column of n numbers ends.
func (c *column) end(n int) int { return int(c.start) + n*int(c.width) }

func newColumn(base uint64, width uint8, start int) column {
	return column{base: base, mask: 1<<(8*width) - 1, start: uint32(start), width: width}
}

// measure returns the column for numbers that will be written at start.
func measure[T uint16 | uint32 | uint64 | int64](numbers []T, start int) column {
	if len(numbers) == 0 {
		return newColumn(0, 0, start)
	}
	low, high := numbers[0], numbers[0]
	for _, n := range numbers {
		low, high = min(low, n), max(high, n)
	}
	width := uint8((bits.Len64(uint64(high)-uint64(low)) + 7) / 8)
	return newColumn(uint64(low), width, start)
}

// put writes the distances of numbers into the page at the column's place.
func put[T uint16 | uint32 | uint64 | int64](c *column, page []byte, numbers []T) {
	at := int(c.start)
	for _, n := range numbers {
		distance := uint64(n) - c.base
		for range c.width {
			page[at] = byte(distance)
			distance >>= 8
			at++
		}
	}
}
