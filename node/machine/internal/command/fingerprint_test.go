package command

import (
	"bytes"
	"testing"
)

// Backup directories of earlier releases have hashes of exactly these bytes.
func TestFingerprintsKeepTheirLengths(t *testing.T) {
	var publish, move Batch
	publish.Reset(1)
	publish.Publish(1, []byte("subject"), nil, make([]byte, 100))
	move.BeginMove()
	move.Move(&Moved{}, publish.Bytes()[HeaderSize:])
	for length, batch := range map[int][]byte{12: publish.Bytes(), 25: move.Bytes()} {
		got, err := Fingerprint(func(size uint32) ([]byte, error) { return batch[:size], nil })
		if err != nil || !bytes.Equal(got, batch[:length]) {
			t.Errorf("got %x, %v; want %x", got, err, batch[:length])
		}
	}
}
