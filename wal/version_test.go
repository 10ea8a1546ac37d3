package wal

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"testing"

	bolt "go.etcd.io/bbolt"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/segment"
)

// What a newer program wrote, or one so old that this one does not know its formats, is
// neither corruption nor nothing.
func TestNewerVersionsAreTold(t *testing.T) {
	resum := func(content []byte, from, to int) {
		binary.LittleEndian.PutUint32(content[to:], crc32.Checksum(content[from:to], layout.Castagnoli))
	}
	headOf := func(version byte) func(*testing.T, *Store) {
		return func(t *testing.T, s *Store) {
			db, err := bolt.Open(s.Path(), 0o600, nil)
			must(t, err)
			must(t, errors.Join(db.Update(func(tx *bolt.Tx) error {
				record := layout.AppendSum([]byte{version, 1, 2, 3}, layout.HeadKey)
				return tx.Bucket([]byte(layout.HeadBucket)).Put([]byte(layout.HeadKey), record)
			}), db.Close()))
		}
	}
	for name, change := range map[string]func(*testing.T, *Store){
		"newer head record": headOf(layout.HeadVersion + 1),
		"older head record": headOf(2),
		"newer segment file": func(t *testing.T, s *Store) {
			content := contentOf(t, segmentsOf(s))
			content[4] = segment.FileVersion + 1
			resum(content, 0, 16)
			must(t, os.WriteFile(segmentsOf(s), content, 0o600))
		},
		"newer frame": func(t *testing.T, s *Store) {
			content, at := contentOf(t, segmentsOf(s)), int(s.states.Load().durable.head.Segments[layout.SmallSegment][0].From)
			content[at+8]++
			resum(content, at, at+segment.FrameHeaderBytes-4)
			must(t, os.WriteFile(segmentsOf(s), content, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			d, s := newStore(t)
			commit(t, s, founded())
			commit(t, s, &protocol.Write{Entries: batches(2, 1, 1, 10)})
			must(t, s.Abandon())
			change(t, s)
			before := listing(t, d.path)
			if _, err := d.Open(); !errors.Is(err, ErrUnknownFormat) || isDamage(err) || listing(t, d.path) != before {
				t.Errorf("opened, or changed: %v", err)
			}
		})
	}
}
