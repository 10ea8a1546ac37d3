package wal

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"syscall"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pack"
	"holdfast/wal/internal/pagecheck"
)

// Part is a part of an entry's data, as Reader.Read returns it.
type Part struct {
	Index  uint64
	Offset uint32
	Data   []byte
}

// repairBytes is about how much one transaction of a repair stores. It fits into the reserve.
const repairBytes = 512 << 10

// Repair fills holes from parts of the same entries in other stores, and stores those entries again in
// other blocks, durably. It never replaces bytes that it can read. The caller answers for the parts,
// because a checksum of sealed or compressed bytes cannot verify them.
//
// An entry that keeps a hole is stored with it from level 4 on, after KeepCorrupt. Below that level it
// stays as it is. A Part without data only has its entry read again, both through the page cache and
// past it. Bytes that either way yields are no hole any more.
//
// Any goroutine may call it. The errors are those of Commit, and some entries may be repaired by then.
func (s *Store) Repair(parts []Part) error {
	s.relocating.Lock()
	defer s.relocating.Unlock()
	x := repair{reader: s.newReader(), parts: map[uint64][]Part{}}
	for _, part := range parts {
		x.parts[part.Index] = append(x.parts[part.Index], part)
	}
	var whole []protocol.Entry
	var improved []uint64
	bytes := 0
	for _, index := range slices.Sorted(maps.Keys(x.parts)) {
		switch m, filled, err := x.read(index); {
		case errors.Is(err, ErrNotPresent):
		case err != nil:
			return err
		case len(m.Holes) == 0 && (filled || s.holes.has(index)):
			whole, bytes = append(whole, m.Entry), bytes+len(m.Data)
		case filled && s.Level() >= feature.Packs:
			improved = append(improved, index)
		}
		if bytes >= repairBytes {
			if err := x.storeWhole(whole); err != nil {
				return err
			}
			whole, bytes = nil, 0
		}
	}
	err := x.storeWhole(whole)
	for i := 0; i < len(improved) && err == nil; i++ {
		err = x.storeWithHoles(improved[i])
	}
	return err
}

// repair is one call of Repair.
type repair struct {
	reader *Reader
	device *deviceReader // nil until it is needed
	parts  map[uint64][]Part
}

// read reads an entry and fills its holes. It reports whether the parts had any byte for them.
func (x *repair) read(index uint64) (m remains, filled bool, err error) {
	if err := x.reader.view(func(r *Reader) error { return r.readRemains(&m, index) }); err != nil {
		return m, false, err
	}
	own, err := x.readDevice(&m)
	if err != nil {
		return m, false, err
	}
	x.narrow(&m)
	for _, part := range slices.Concat(own, x.parts[index]) {
		var left []layout.Span
		for _, hole := range m.Holes {
			span := layout.Span{From: part.Offset, To: part.Offset + uint32(len(part.Data))}
			if both, ok := hole.Cut(span); ok {
				copy(m.Data[both.From:both.To], part.Data[both.From-span.From:])
				filled = true
			}
			left = append(left, hole.Without([]layout.Span{span})...)
		}
		m.Holes = left
	}
	return m, filled, nil
}

// readDevice returns the bytes in the holes of an entry that are wrong only in the page cache. After a
// read error, the segment file has tried the device already.
func (x *repair) readDevice(m *remains) (parts []Part, err error) {
	if !m.rotten() || m.readError != nil {
		return nil, nil
	}
	if x.device == nil {
		x.device = x.reader.store.newDeviceReader()
	}
	x.device.open()
	defer x.device.close()
	err = x.device.view(func(r *Reader) error {
		for _, hole := range m.Holes {
			var again remains
			if err := r.readSpan(&again, m.Index, hole); err != nil {
				return err
			}
			parts = append(parts, again.parts(hole)...)
		}
		return nil
	})
	return parts, err
}

// narrow forgets the known holes of an entry that a read has not met again, unless it has met none. Otherwise
// the messages in them would be lost together with those that stay unreadable.
func (x *repair) narrow(m *remains) {
	s := x.reader.store
	if len(m.Holes) > 0 && s.holes.narrow(m.Index, m.Holes) {
		s.idleReader.Store(nil) // it remembers its last failure
	}
}

// storeWhole stores entries unpacked. That works at every level, and in the reserve of a full disk.
func (x *repair) storeWhole(entries []protocol.Entry) error {
	s := x.reader.store
	if len(entries) == 0 {
		return nil
	}
	if err := s.checkPages(); err != nil {
		return err
	}
	if s.key != nil {
		entries = sealEntries(s.key, new([]byte), entries)
	}
	var stored relocation
	for i := range entries {
		stored.entries = append(stored.entries, x.reader.sums.Entry(&entries[i]))
	}
	return s.relocate(stored)
}

// storeWithHoles stores an entry in a pack, because only a pack can record holes. The ranges of packs
// must not overlap, so the new pack replaces the one that covers the entry.
func (x *repair) storeWithHoles(index uint64) error {
	s, indices := x.reader.store, []uint64{index}
	if err := x.reader.view(func(r *Reader) error {
		p, err := r.packFrom(index)
		if p != nil && p.Covers(index) {
			for e := range p.Remaining {
				indices = append(indices, e.Index)
			}
		}
		return err
	}); err != nil {
		return err
	}
	slices.Sort(indices)
	b, improves := &pack.Builder{}, false
	for _, index := range slices.Compact(indices) {
		known := s.holes.has(index)
		m, filled, err := x.read(index)
		if m.readError != nil && !known { // the error may pass, and nobody was asked for these bytes yet
			return err
		}
		if err == nil && m.rotten() {
			_, err = s.keepCorrupt(index, m.Holes)
		}
		if err == nil {
			b.Add(&m.Entry, m.Form)
			improves = improves || filled
		} else if !errors.Is(err, ErrNotPresent) {
			return err
		}
	}
	if !improves { // it was stored together with an earlier entry
		return nil
	}
	b.Encode(s.key)
	return s.relocate(relocation{packs: []*pack.Builder{b}})
}

// checkPages checks all pages and keys of the index as an opening does, if a hole was found in one of
// its values. One wrong value does not show how much else of the file has changed. Commits go on meanwhile.
func (s *Store) checkPages() error {
	s.holes.checking.Lock()
	defer s.holes.checking.Unlock()
	if !s.holes.suspectPages.Swap(false) {
		return nil
	}
	s.lockIndex()
	now, err := s.begin()
	if err != nil {
		s.writing.Unlock()
		return err
	}
	defer now.end()
	data, err := fsys.MapFile(s.db.File.File, 4*layout.PageSize)
	var meta pagecheck.Meta
	if err == nil {
		defer syscall.Munmap(data)
		err = fsys.Guard(func() (err error) {
			meta, _, err = pagecheck.ReadMetas(data)
			return err
		})
	}
	if s.writing.Unlock(); err == nil {
		_, err = indexdb.CheckTree(data, meta, indexdb.Format{DecodeHead: layout.DecodeHead}, nil)
	}
	if lack := asResourceError(err); lack != nil {
		s.holes.suspectPages.Store(true)
		return fmt.Errorf("check store %s before a repair: %w", s.path, lack)
	}
	if err != nil {
		return s.fail("found before a repair", err)
	}
	return nil
}
