package directory

import (
	"encoding/binary"
	"hash/crc32"

	"holdfast/wal/internal/layout"
)

// Bookmark is the index at which some background work goes on after a restart. Like the sync mark it
// lies in the lock file, at the offset that is its value, and is never synced. Without it the work
// begins at the first entry.
//
//	| tag 8 | index 8 | checksum 4 |
type Bookmark int64

// The bookmarks of a store.
const (
	ScrubBookmark Bookmark = 1024
	PackBookmark  Bookmark = 1536
)

func encodeBookmark(tag layout.Tag, index uint64) [20]byte {
	b := binary.LittleEndian.AppendUint64(tag[:], index)
	return [20]byte(binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, layout.Castagnoli)))
}

// Set ignores errors. It writes only if the index has changed.
func (k Bookmark) Set(m SyncMark, tag layout.Tag, index uint64) {
	if b := encodeBookmark(tag, index); m.Lock != nil && k.Get(m, tag) != index {
		_, _ = m.Lock.WriteAt(b[:], int64(k))
	}
}

// Get returns the index for the store with that tag, or 1.
func (k Bookmark) Get(m SyncMark, tag layout.Tag) uint64 {
	var b [20]byte
	_, err := m.Lock.ReadAt(b[:], int64(k))
	if index := binary.LittleEndian.Uint64(b[8:]); err == nil && b == encodeBookmark(tag, index) {
		return index
	}
	return 1
}
