package seal

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"testing"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

var ciphers = []Cipher{AESGCM, ChaCha20Poly1305}

func newKey(t testing.TB, secret string, with Cipher) *Key {
	t.Helper()
	k, err := NewKey([]byte(secret), with)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func entryOf(size int) (*protocol.Entry, *layout.Header) {
	e := &protocol.Entry{Index: 5, Term: 6, Lineage: protocol.Lineage{Epoch: 7, ID: 8}, Kind: protocol.KindBatch, Data: make([]byte, size)}
	for i := range e.Data {
		e.Data[i] = byte(i % 251)
	}
	return e, &layout.Header{Kind: e.Kind, Size: uint32(SealedSize(size)), Term: e.Term, Lineage: e.Lineage}
}

// A store moves between processors, so a key opens the boxes of the other cipher too.
func TestEntriesOfEverySizeAreOpened(t *testing.T) {
	for i, cipher := range ciphers {
		sealing, opening := newKey(t, "key", cipher), newKey(t, "key", ciphers[1-i])
		for _, size := range []int{0, 1, firstBytes - 1, firstBytes, firstBytes + 1, firstBytes + pieceBytes, firstBytes + pieceBytes + 1, 100_000} {
			e, h := entryOf(size)
			stored := sealing.SealEntry(nil, e)
			if len(stored) != int(h.Size) || PlainSize(h.Size) != size {
				t.Fatalf("%d bytes became %d, want %d, which stand for %d", size, len(stored), h.Size, PlainSize(h.Size))
			}
			last, start := Locate(uint32(max(size, 1) - 1))
			from, _ := layout.PieceSpan(h.Size, last)
			if piece, err := opening.OpenPiece(nil, stored[from:], e.Index, last, h); err != nil || !bytes.Equal(piece, e.Data[start:]) {
				t.Errorf("cipher %d, the last piece of %d bytes: %v", cipher, size, err)
			}
			if plain, err := opening.OpenPieces(stored, e.Index, 0, h); err != nil || !bytes.Equal(plain, e.Data) {
				t.Errorf("cipher %d, %d bytes: %v", cipher, size, err)
			}
		}
	}
	if size := SealedSize(MaxEntryBytes); size > layout.MaxEntryBytes {
		t.Errorf("the largest entry takes %d bytes", size)
	}
}

func TestBoxOpensOnlyUnchangedAndInItsPlace(t *testing.T) {
	for _, cipher := range ciphers {
		k := newKey(t, "key", cipher)
		e, h := entryOf(10)
		box := k.SealEntry(nil, e)
		refused := func(what string, k *Key, box []byte, index uint64, piece uint32, h layout.Header) {
			if _, err := k.OpenPieces(slices.Clone(box), index, piece, &h); !errors.Is(err, ErrAuthentication) {
				t.Errorf("cipher %d, %s: %v", cipher, what, err)
			}
		}
		refused("another key", newKey(t, "other", cipher), box, e.Index, 0, *h)
		refused("another index", k, box, e.Index+1, 0, *h)
		refused("another piece", k, box, e.Index, 1, *h)
		for _, change := range []func(*layout.Header){
			func(h *layout.Header) { h.Term++ }, func(h *layout.Header) { h.Lineage.ID++ },
			func(h *layout.Header) { h.Kind++ }, func(h *layout.Header) { h.Size++ },
		} {
			other := *h
			change(&other)
			refused(fmt.Sprintf("header %+v", other), k, box, e.Index, 0, other)
		}
		for bit := range 8 * len(box) {
			flipped := slices.Clone(box)
			flipped[bit/8] ^= 1 << (bit % 8)
			refused(fmt.Sprint("bit ", bit), k, flipped, e.Index, 0, *h)
			refused(fmt.Sprint("length ", bit/8), k, box[:max(bit/8, 1)], e.Index, 0, *h)
		}
		if _, err := k.OpenValue([]byte("b"), k.SealValue(nil, []byte("a"), nil)); !errors.Is(err, ErrAuthentication) {
			t.Errorf("cipher %d, the value of another pair: %v", cipher, err)
		}
	}
}

// Two processes write the same entry at the same index, as after a directory was copied.
func TestNoncesAndSubkeysDoNotRepeat(t *testing.T) {
	e, h := entryOf(20_000)
	nonces, labels := map[string]bool{}, map[label]bool{}
	for range 2 {
		k := newKey(t, "key", Fastest())
		for round := range 4 {
			if round == 2 {
				k.left = 0
			}
			stored := k.SealEntry(nil, e)
			for piece := range layout.Pieces(h.Size) {
				from, _ := layout.PieceSpan(h.Size, piece)
				nonces[string(stored[from+labelBytes:][:nonceBytes])], labels[label(stored[from:])] = true, true
			}
		}
	}
	if want := 8 * int(layout.Pieces(h.Size)); len(nonces) != want || len(labels) != 4 {
		t.Errorf("%d nonces of %d, %d subkeys of 4", len(nonces), want, len(labels))
	}
}

// These boxes are stored formats, and open for ever.
func TestKeptBoxesOpen(t *testing.T) {
	k := newKey(t, "key", Fastest())
	if id := k.ID().String(); id != "fbb828674527e0e3" {
		t.Errorf("the key has the ID %s", id)
	}
	e, h := entryOf(3)
	for _, kept := range [][2]string{
		{"014a4c512b4e6f4c4aede94f6b9c82500b481835befee06472e3ca087f820b192b42f00c11dfa1e0724939",
			"014a4c512b4e6f4c4aede94f27ee1fae8208686aab8198aaf24226dd510b0d6b17545b2409ea53717de68ed64b"},
		{"026c885dc806daab10cfd2be83069ed52556367a56c6c7c2710afbf667a02b4022aa505c83333ec2d369ae",
			"026c885dc806daab10cfd2bea3c0576eb85a2ebd77f089db77e3b82970fccc2eb4bb59ad4ba718e0c1a58b7f23"},
	} {
		entry, _ := hex.DecodeString(kept[0])
		if plain, err := k.OpenPiece(nil, entry, e.Index, 0, h); err != nil || !bytes.Equal(plain, e.Data) {
			t.Errorf("the entry of cipher %d is %x: %v", entry[0], plain, err)
		}
		value, _ := hex.DecodeString(kept[1])
		if plain, err := k.OpenValue([]byte("pair"), value); err != nil || string(plain) != "value" {
			t.Errorf("the value of cipher %d is %q: %v", value[0], plain, err)
		}
	}
}

func BenchmarkSealEntry(b *testing.B) {
	for _, cipher := range ciphers {
		for _, size := range []int{200, 256 << 10} {
			b.Run(fmt.Sprintf("cipher %d, %d bytes", cipher, size), func(b *testing.B) {
				k, buffer := newKey(b, "key", cipher), []byte(nil)
				e, _ := entryOf(size)
				b.SetBytes(int64(size))
				for b.Loop() {
					buffer = k.SealEntry(buffer[:0], e)
				}
			})
		}
	}
}
