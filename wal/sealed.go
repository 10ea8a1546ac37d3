package wal

import (
	"fmt"
	"slices"
	"sync"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
)

// Plaintext becomes ciphertext where it enters a store, in Commit, a relocation and the builder. It becomes
// plaintext again where it leaves, in a Reader and in the walks of a snapshot. Everything between
// them, also the tail of the log in memory, has only the stored bytes.

// sealBuffers hold the ciphertext of a commit's entries.
var sealBuffers = sync.Pool{New: func() any { return new([]byte) }}

// sealEntries returns entries in their stored form, whose data is in the buffer.
func sealEntries(key *seal.Key, buffer *[]byte, entries []protocol.Entry) []protocol.Entry {
	size := 0
	for i := range entries {
		size += seal.SealedSize(len(entries[i].Data))
	}
	data, sealed := slices.Grow((*buffer)[:0], size), slices.Clone(entries)
	for i := range sealed {
		start := len(data)
		data = key.SealEntry(data, &sealed[i])
		sealed[i].Data = data[start:]
	}
	*buffer = data
	return sealed
}

// sealCheckpoints returns writes whose checkpoints have their values in the stored form.
func sealCheckpoints(key *seal.Key, writes []*protocol.Write) []*protocol.Write {
	writes = slices.Clone(writes)
	for i, w := range writes {
		if w.Checkpoint == nil {
			continue
		}
		write, c := *w, *w.Checkpoint
		c.Puts = slices.Clone(c.Puts)
		for j, pair := range c.Puts {
			c.Puts[j].Value = key.SealValue(nil, pair.Key, pair.Value)
		}
		write.Checkpoint, writes[i] = &c, &write
	}
	return writes
}

// openPairs replaces the checked values of pairs by their plaintext.
func (s *Store) openPairs(pairs []protocol.Pair) (err error) {
	for i := 0; s.key != nil && i < len(pairs); i++ {
		if pairs[i].Value, err = s.key.OpenValue(pairs[i].Key, pairs[i].Value); err != nil {
			return s.fail(fmt.Sprintf("checkpoint, key %x", pairs[i].Key), err)
		}
	}
	return nil
}

// openedPiece is the plaintext of the piece that a Reader decrypted last.
type openedPiece struct {
	index uint64 // zero: there is none
	piece uint32
	data  []byte
}

// plaintextAt is storedAt for an encrypted store. It returns one piece.
func (r *Reader) plaintextAt(index uint64, first, last uint32) (start uint32, data []byte, err error) {
	o := &r.opened
	piece, start := seal.Locate(first)
	if o.index == index && o.piece == piece && index != 0 {
		return start, o.data, nil
	}
	if first > seal.MaxEntryBytes { // the stored offset of such a piece would overflow
		return start, nil, nil
	}
	lastPiece, _ := seal.Locate(last)
	k, stored, err := r.piece(index, piece, lastPiece)
	if err != nil {
		return 0, nil, err
	}
	mark, _ := r.st.mark(index)
	k.Header.Term, k.Header.Lineage = mark.Term, mark.Lineage // the key of a later piece has no header
	err = r.open(index, piece, &k.Header, stored)
	return start, o.data, err
}

// open decrypts a checked piece.
func (r *Reader) open(index uint64, piece uint32, h *layout.Header, stored []byte) (err error) {
	o := &r.opened
	o.index = 0
	if o.data, err = r.store.key.OpenPiece(o.data[:0], stored, index, piece, h); err != nil {
		return r.pieceFailed(index, piece, uint32(len(stored)), err)
	}
	o.index, o.piece = index, piece
	return nil
}
