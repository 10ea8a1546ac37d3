package layout

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"sort"

	"holdfast/protocol"
)

const (
	// PackVersion is the version of a pack's record.
	PackVersion = 1
	// PackKeyBytes is the size of its key. No other key of the log has this size.
	PackKeyBytes = 12
	// MaxSectionBytes bounds the plaintext of a section, and so what one decompression yields.
	MaxSectionBytes = 64 << 10
)

// Pack describes entries of one term that share blocks of the segment file. Their data, one entry
// after the other, is the pack's plaintext. That is cut into sections, each of which is compressed,
// sealed and checked alone. Numbers without a size are uvarints:
//
//	key      | last index 8 BE | checksum of the value 4 |
//	value    | table | a bit for each entry: dropped | sections ... |
//	table    | version 1 | packing 1 | term 8 | lineage 16 | count | entries ... |
//	entry    | distance from the index before | kind 1 | size |
//	section  | distance from the section before | size | compressed 1 | checksum 4 | extents |
//
// The table never changes. A section leaves the record when its last entry is dropped. Bytes of a
// remaining entry that no section has are a hole.
//
// The ranges of indices of a store's packs do not overlap. Unpacked entries may lie within one.
type Pack struct {
	Packing  Packing
	Term     uint64
	Lineage  protocol.Lineage
	Entries  []PackedEntry // at least one, ascending
	Sections []Section     // ascending
	// Table is the encoded table. The seal of each section covers it.
	Table []byte

	extents []Extent // the memory of the sections' extents
}

// PackedEntry is the place of an entry in a pack's plaintext.
type PackedEntry struct {
	Index uint64
	Span
	Kind    protocol.Kind
	Dropped bool
}

// Within returns the part of a span of the pack that belongs to the entry, as offsets in the entry.
func (e *PackedEntry) Within(s Span) (Span, bool) {
	both, ok := e.Cut(s)
	return Span{both.From - e.From, both.To - e.From}, ok
}

// Section is a part of a pack's plaintext, and the place of its stored bytes.
type Section struct {
	Span
	Compressed bool
	Sum        uint32 // of the stored bytes
	Extents    []Extent
}

// First is the start of the pack's range of indices.
func (p *Pack) First() uint64 { return p.Entries[0].Index }

// Last is the end of the pack's range of indices.
func (p *Pack) Last() uint64 { return p.Entries[len(p.Entries)-1].Index }

// Covers reports whether an index is in the pack's range. The zero Pack covers none.
func (p *Pack) Covers(index uint64) bool {
	return len(p.Entries) > 0 && p.First() <= index && index <= p.Last()
}

// Entry returns the entry at an index, or nil if the pack never had it or has dropped it.
func (p *Pack) Entry(index uint64) *PackedEntry {
	at := sort.Search(len(p.Entries), func(i int) bool { return p.Entries[i].Index >= index })
	if at == len(p.Entries) || p.Entries[at].Index != index || p.Entries[at].Dropped {
		return nil
	}
	return &p.Entries[at]
}

// Remaining yields the entries that are not dropped.
func (p *Pack) Remaining(yield func(*PackedEntry) bool) {
	for i := range p.Entries {
		if e := &p.Entries[i]; !e.Dropped && !yield(e) {
			return
		}
	}
}

// Prune removes the sections that no remaining entry needs. It reports whether an entry remains.
func (p *Pack) Prune() (remains bool) {
	entries := p.Entries
	p.Sections = slices.DeleteFunc(p.Sections, func(s Section) bool {
		for len(entries) > 0 && (entries[0].Dropped || entries[0].To <= s.From) {
			entries = entries[1:]
		}
		return len(entries) == 0 || entries[0].From >= s.To
	})
	return slices.ContainsFunc(p.Entries, func(e PackedEntry) bool { return !e.Dropped })
}

// Holes yields the bytes of remaining entries that no section has, as offsets in the entry.
func (p *Pack) Holes(yield func(index uint64, hole Span) bool) {
	var stored []Span
	for _, s := range p.Sections {
		if n := len(stored); n > 0 && stored[n-1].To == s.From {
			stored[n-1].To = s.To
		} else {
			stored = append(stored, s.Span)
		}
	}
	for e := range p.Remaining {
		for _, missing := range e.Without(stored) {
			if hole, _ := e.Within(missing); !yield(e.Index, hole) {
				return
			}
		}
	}
}

// Blocks returns the set of the segment file's blocks that the sections touch.
func (p *Pack) Blocks() (set []Extent) {
	for _, s := range p.Sections {
		for _, e := range s.Extents {
			set = append(set, e.Blocks())
		}
	}
	set, _ = Sorted(set) // neighbours share a block
	return set
}

// Bytes returns the stored size of the sections, and how much compression has saved.
func (p *Pack) Bytes() (stored, saved int64) {
	for _, s := range p.Sections {
		if stored += Length(s.Extents); s.Compressed {
			saved += int64(s.Len()) - Length(s.Extents)
		}
	}
	return stored, saved
}

// EncodeTable sets Table.
func (p *Pack) EncodeTable() {
	t := binary.LittleEndian.AppendUint64([]byte{PackVersion, byte(p.Packing)}, p.Term)
	t = binary.AppendUvarint(protocol.AppendLineage(t, p.Lineage), uint64(len(p.Entries)))
	index := uint64(0)
	for _, e := range p.Entries {
		t = binary.AppendUvarint(append(binary.AppendUvarint(t, e.Index-index), byte(e.Kind)), uint64(e.Len()))
		index = e.Index
	}
	p.Table = t
}

// Record returns the key and the value of the pack, in new memory.
func (p *Pack) Record() (key, value []byte) {
	dropped := make([]byte, (len(p.Entries)+7)/8)
	for i, e := range p.Entries {
		dropped[i/8] |= flag(e.Dropped) << (i % 8)
	}
	value = slices.Concat(p.Table, dropped)
	end := uint32(0)
	for _, s := range p.Sections {
		value = binary.AppendUvarint(binary.AppendUvarint(value, uint64(s.From-end)), uint64(s.Len()))
		value = appendExtents(binary.LittleEndian.AppendUint32(append(value, flag(s.Compressed)), s.Sum), s.Extents)
		end = s.To
	}
	return binary.LittleEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, p.Last()), crc32.Checksum(value, Castagnoli)), value
}

func flag(set bool) byte {
	if set {
		return 1
	}
	return 0
}

// Decode checks a record and decodes it into p, whose memory it reuses. It keeps no reference to the
// record. After an error p has no entries.
func (p *Pack) Decode(key, value []byte) error {
	p.Entries, p.Sections, p.extents = p.Entries[:0], p.Sections[:0], p.extents[:0]
	if len(key) != PackKeyBytes || len(value) == 0 || binary.LittleEndian.Uint32(key[8:]) != crc32.Checksum(value, Castagnoli) {
		return fmt.Errorf("pack record %.12x: %w", key, ErrChecksum)
	}
	if err := protocol.CheckVersion("a pack record", value[0], PackVersion); err != nil {
		return err
	}
	r := protocol.Reader{Rest: value[1:]}
	last, size := p.readTable(&r)
	p.Table = append(p.Table[:0], value[:len(value)-len(r.Rest)]...)
	if dropped := r.Bytes(uint64(len(p.Entries)+7) / 8); !r.Failed() {
		for i := range p.Entries {
			p.Entries[i].Dropped = dropped[i/8]>>(i%8)&1 == 1
		}
	}
	p.readSections(&r, size)
	if last == 0 || last != binary.BigEndian.Uint64(key) {
		r.Fail()
	}
	if r.Failed() {
		p.Entries, p.Sections = p.Entries[:0], p.Sections[:0]
	}
	return r.Done("pack record")
}

// readTable returns the last index and the size of the plaintext.
func (p *Pack) readTable(r *protocol.Reader) (index, end uint64) {
	p.Packing, p.Term, p.Lineage = Packing(r.Byte()), r.Uint64(), r.Lineage()
	if p.Packing != Packed && p.Packing != Compressed {
		r.Fail()
	}
	count := r.Uvarint()
	rest := r.Rest // every random read runs this loop, so it does without the Reader's calls
	if count > uint64(len(rest)) {
		r.Fail()
		return 0, 0
	}
	p.Entries = slices.Grow(p.Entries, int(count))[:count]
	for i := range p.Entries {
		distance, n := binary.Uvarint(rest)
		size, m := binary.Uvarint(rest[min(max(n, 0)+1, len(rest)):])
		if n <= 0 || m <= 0 || index+distance <= index || size > MaxEntryBytes || end+size > math.MaxInt32 {
			r.Fail()
			return 0, 0
		}
		e := &p.Entries[i]
		e.Index, e.From, e.To, e.Kind = index+distance, uint32(end), uint32(end+size), protocol.Kind(rest[n])
		index, end, rest = e.Index, end+size, rest[n+1+m:]
	}
	r.Rest = rest
	return index, end
}

func (p *Pack) readSections(r *protocol.Reader, limit uint64) {
	for end := uint64(0); len(r.Rest) > 0 && !r.Failed(); {
		distance, size, compressed, sum := r.Uvarint(), r.Uvarint(), r.Byte(), r.Uint32()
		start := len(p.extents)
		p.extents = readExtents(r, p.extents)
		extents := slices.Clip(p.extents[start:])
		if end += distance + size; distance > limit || size == 0 || size > MaxSectionBytes || end > limit ||
			compressed > 1 || len(extents) == 0 || Length(extents) > MaxSectionBytes {
			r.Fail()
		}
		p.Sections = append(p.Sections, Section{Span{uint32(end - size), uint32(end)}, compressed == 1, sum, extents})
	}
}
