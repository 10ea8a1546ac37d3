package wal

import (
	"bytes"
	"errors"
	"fmt"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
)

// packedPiece is the number of a savedPiece that stands for an entry in a pack.
const packedPiece = layout.ReferencePiece - 1

// errUnpacked says that no pack has an entry.
var errUnpacked = errors.New("not in a pack")

// takePack notes the entries of an intact record.
func (l *salvagedLog) takePack(key, value []byte) {
	if l.pack.Load(key, value) != nil {
		return
	}
	for e := range l.pack.Remaining {
		l.pieces = append(l.pieces, savedPiece{e.Index, packedPiece, uint32(len(value)), pagecheck.Offset(l.data, key), pagecheck.Offset(l.data, value)})
	}
}

// readPacked returns an entry with a span of its data, or with all of it if the span is nil. A corrupt
// index may have several records for the entry. It was committed, so any intact version is right.
func (l *salvagedLog) readPacked(index uint64, span *layout.Span) (e protocol.Entry, err error) {
	err = errUnpacked
	for _, p := range l.from(index, packedPiece) {
		if p.index != index || p.piece != packedPiece || err == nil {
			break
		}
		err = fsys.Guard(func() (err error) {
			if key := l.data[p.key:][:layout.PackKeyBytes]; !l.pack.Has(key) {
				err = l.pack.Load(bytes.Clone(key), bytes.Clone(l.data[p.value:][:p.size]))
			}
			if err == nil {
				e, err = l.readFromPack(l.pack.Entry(index), span)
			}
			return err
		})
	}
	return e, err
}

func (l *salvagedLog) readFromPack(packed *layout.PackedEntry, span *layout.Span) (e protocol.Entry, err error) {
	want := packed.Span
	switch {
	case l.segments == nil:
		return e, errNoSegments
	case span == nil:
	case span.To > packed.Len() || span.From > span.To:
		return e, fmt.Errorf("it has only %d bytes", packed.Len())
	default:
		want = layout.Span{From: packed.From + span.From, To: packed.From + span.To}
	}
	e = protocol.Entry{Index: packed.Index, Term: l.pack.Term, Lineage: l.pack.Lineage, Kind: packed.Kind}
	e.Data, _, err = l.pack.Append([]byte{}, l.segments, l.key, want)
	return e, err
}
