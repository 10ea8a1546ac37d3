package wal

import (
	"encoding/binary"
	"errors"
	"testing"
)

// What a newer program wrote, or one so old that this one does not know its formats, is
// neither damage nor nothing.
func TestNewerVersionsAreTold(t *testing.T) {
	record := func(version byte) []byte {
		content := appendHead(nil, &head{})
		content = content[:len(content)-4]
		content[0] = version
		return appendSum(content, headKey)
	}
	if _, err := decodeHead(record(headVersion + 1)); !errors.Is(err, ErrUnknownFormat) {
		t.Errorf("a newer head record: %v", err)
	}
	_, err := decodeHead(record(headVersion - 1))
	var damage *DamageError
	if opening := (&Store{}).openingFailed(err); !errors.Is(opening, ErrUnknownFormat) || errors.As(opening, &damage) {
		t.Errorf("a store with an older head record: %v", opening)
	}
	older := encodeText("title", 1, nil)
	if _, err := decodeText(older, "title", 2, nil); !errors.Is(err, ErrUnknownFormat) {
		t.Errorf("an older text file: %v", err)
	}
	older[len(older)-2] ^= 1 // of the checksum
	if _, err := decodeText(older, "title", 2, nil); !errors.Is(err, errTextFile) {
		t.Errorf("a damaged one: %v", err)
	}
	tag := []byte("abcdefgh")
	area := make([]byte, 4*blockBytes)
	put := func(block int, number uint64, version byte) {
		at := area[block*blockBytes:]
		copy(at, tag)
		at[tagBytes] = version
		binary.LittleEndian.PutUint32(at[12:], 100)
		binary.LittleEndian.PutUint64(at[16:], number)
		binary.LittleEndian.PutUint32(at[24:], frameSum(at[:frameHeaderBytes+100]))
	}
	put(1, 8, frameVersion-1)
	if _, err := pendingFrames(area, journalTag(tag), 7); !errors.Is(err, ErrUnknownFormat) {
		t.Errorf("an older frame: %v", err)
	}
	put(1, 8, frameVersion)
	put(2, 9, frameVersion+1)
	if found, err := pendingFrames(area, journalTag(tag), 7); !errors.Is(err, ErrUnknownFormat) || len(found) != 1 {
		t.Errorf("a newer frame after a known one: %d, %v", len(found), err)
	}
	// Those that the head contains are not looked at.
	if found, err := pendingFrames(area, journalTag(tag), 9); err != nil || len(found) != 0 {
		t.Errorf("a newer frame that is done: %d, %v", len(found), err)
	}
	if _, _, err := (&frame{number: 3, version: frameVersion + 1}).writes(); !errors.Is(err, ErrUnknownFormat) {
		t.Errorf("what a newer frame writes: %v", err)
	}
}
