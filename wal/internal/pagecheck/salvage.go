package pagecheck

import (
	"encoding/binary"
	"errors"
	"os"
	"unsafe"

	"holdfast/wal/internal/fsys"
)

// NewestMeta returns the newer of the meta pages that are intact.
func NewestMeta(data []byte) (newest Meta, err error) {
	err = errors.New("both meta pages are corrupt")
	for slot := uint64(0); slot < 2 && (slot+1)*PageSize <= uint64(len(data)); slot++ {
		_ = fsys.Guard(func() error { // the disk may be unable to read it
			if m, wrong := ReadMeta(data[slot*PageSize:], slot); wrong == nil && m.Tx >= newest.Tx {
				newest, err = m, nil
			}
			return nil
		})
	}
	return newest, err
}

// Salvage visits every key that a meta page leads to, and reports what is wrong on the way to
// fault. A zero Meta leads nowhere. If anything was wrong, it then passes the keys of all leaves
// that it has not reached to stray. Those may have been deleted or replaced.
//
// The file is the one that is mapped as data. Its holes are not read, because that would fill them
// on a RAM disk.
func Salvage(file *os.File, data []byte, meta Meta, visit Visitor, stray func(key, value []byte), fault func(error)) (broken bool) {
	pages := uint64(len(data) / PageSize)
	broken = meta.Root == 0 || pages < meta.HighWater
	if meta.Root != 0 {
		pages = min(pages, meta.HighWater)
	}
	w := &Walk{data: data, highWater: pages, used: make([]uint64, pages/64+1), Visit: visit}
	w.Skip = func(err error) {
		broken = true
		fault(err)
	}
	if meta.Root != 0 {
		_ = w.part(func() error { return w.All(meta.Root) }) // Skip gets the error
	}
	for at, end := int64(2*PageSize), int64(pages)*PageSize; broken && at < end; {
		from, to := fsys.NextData(file, at, end)
		for id := uint64(from / PageSize); int64(id)*PageSize < to; id++ {
			if !w.Used(id) {
				w.strayLeaf(id, stray)
			}
		}
		at = to
	}
	return broken
}

// strayLeaf ignores errors: they mean that the page is no leaf, or that the disk cannot read it.
func (w *Walk) strayLeaf(id uint64, stray func(key, value []byte)) {
	_ = fsys.Guard(func() error {
		page, err := pageAt(w.data, id, w.highWater)
		if err != nil {
			return err
		}
		return walkLeaf(page, nil, func(key, value []byte, isBucket bool) error {
			if !isBucket {
				stray(key, value)
			}
			return nil
		})
	})
}

// Offset returns the position in a mapped file of a non-empty slice that a walk has visited.
func Offset(data, part []byte) int64 {
	return int64(uintptr(unsafe.Pointer(unsafe.SliceData(part))) - uintptr(unsafe.Pointer(unsafe.SliceData(data))))
}

// HasBlocks reports whether a page and its overflow pages lie outside of the file's holes.
func HasBlocks(file *os.File, data []byte, id uint64) bool {
	solid := func(pages uint64) bool {
		start, end := int64(id)*PageSize, int64(id+pages)*PageSize
		from, to := fsys.NextData(file, start, end)
		return from == start && to == end
	}
	return id < uint64(len(data)/PageSize) && solid(1) && solid(1+uint64(binary.LittleEndian.Uint32(data[id*PageSize+12:])))
}
