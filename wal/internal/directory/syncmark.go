package directory

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"

	"holdfast/wal/internal/layout"
)

// SyncMark tells the next process which frame and which transaction were synced last. It lies in
// the lock file and is never synced itself, so it survives the process but perhaps not a power loss.
// The zero value knows nothing.
//
//	| tag 8 | last synced frame 8 | last synced transaction 8 | checksum 4 |
type SyncMark struct{ Lock *os.File }

// Synced is the content of a SyncMark.
type Synced struct{ Frame, Transaction uint64 }

const (
	// SyncMarkOffset is the position of the mark in the lock file.
	SyncMarkOffset = 512
	syncMarkBytes  = 8 + 8 + 8 + 4
	syncMarkSum    = syncMarkBytes - 4
)

// Set ignores errors. Without the mark, a corrupt last frame looks like one that was never finished.
func (m SyncMark) Set(tag layout.Tag, s Synced) {
	if m.Lock == nil {
		return
	}
	var b [syncMarkBytes]byte
	copy(b[:], tag[:])
	binary.LittleEndian.PutUint64(b[8:], s.Frame)
	binary.LittleEndian.PutUint64(b[16:], s.Transaction)
	binary.LittleEndian.PutUint32(b[syncMarkSum:], crc32.Checksum(b[:syncMarkSum], layout.Castagnoli))
	_, _ = m.Lock.WriteAt(b[:], SyncMarkOffset)
}

// Get returns what is known to be synced of the store with that tag.
func (m SyncMark) Get(tag layout.Tag) Synced {
	var b [syncMarkBytes]byte
	if m.Lock == nil {
		return Synced{}
	}
	if _, err := m.Lock.ReadAt(b[:], SyncMarkOffset); err != nil || layout.Tag(b[:]) != tag ||
		binary.LittleEndian.Uint32(b[syncMarkSum:]) != crc32.Checksum(b[:syncMarkSum], layout.Castagnoli) {
		return Synced{}
	}
	return Synced{Frame: binary.LittleEndian.Uint64(b[8:]), Transaction: binary.LittleEndian.Uint64(b[16:])}
}

// Check fails if a store has less than what is known to be synced.
func (m SyncMark) Check(tag layout.Tag, found Synced) error {
	switch marked := m.Get(tag); {
	case marked.Transaction > found.Transaction:
		return fmt.Errorf("the index is at transaction %d, but had reached %d", found.Transaction, marked.Transaction)
	case marked.Frame > found.Frame:
		return fmt.Errorf("frame %d is missing or corrupt", found.Frame+1)
	}
	return nil
}

// CopyTo copies the mark to a new lock file, as well as it can.
func (m SyncMark) CopyTo(lock *os.File) {
	var b [syncMarkBytes]byte
	if _, err := m.Lock.ReadAt(b[:], SyncMarkOffset); err == nil {
		_, _ = lock.WriteAt(b[:], SyncMarkOffset)
	}
}
