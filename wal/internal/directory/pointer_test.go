package directory

import (
	"errors"
	"testing"

	"holdfast/protocol"
)

// A note with a flipped bit is reported as corrupt: never as another format, and never with other content.
func TestEveryBitOfANote(t *testing.T) {
	content := EncodeNote(&Note{Serial: 2, Identity: protocol.Identity{Store: 7, Lineage: protocol.Lineage{Epoch: 1, ID: 2}}, Reason: "reason"})
	for bit := range 8 * len(content) {
		content[bit/8] ^= 1 << (bit % 8)
		if _, err := DecodeNote(content); !errors.Is(err, ErrTextFile) {
			t.Errorf("byte %d, bit %d: %v", bit/8, bit%8, err)
		}
		content[bit/8] ^= 1 << (bit % 8)
	}
}

// A text file of another version is neither corrupt nor readable.
func TestOtherVersionOfATextFile(t *testing.T) {
	older := encodeText("title", 1, nil, nil)
	if _, err := decodeText(older, "title", 2, nil); !errors.Is(err, protocol.ErrUnknownFormat) {
		t.Errorf("an older text file: %v", err)
	}
	older[len(older)-2] ^= 1 // of the checksum
	if _, err := decodeText(older, "title", 2, nil); !errors.Is(err, ErrTextFile) {
		t.Errorf("a corrupt one: %v", err)
	}
}
