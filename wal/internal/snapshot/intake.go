package snapshot

import (
	"bytes"
	"errors"
	"fmt"

	"holdfast/internal/feature"
	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// Sink takes what an intake has checked. The slices share memory with the chunk.
type Sink interface {
	Mark(key, value []byte) error
	Pair(key, value []byte) error
	// Form comes before the first piece of a packed entry.
	Form(layout.Form)
	Piece(key, data []byte) error
}

// Intake checks the chunks of a snapshot as they come: their order, every checksum,
// that marks, pairs and entries ascend without a gap where there may be none,
// and at the end that all of it adds up to what the sender read. After an error
// the snapshot is void.
type Intake struct {
	layout.Summer
	sequence uint32
	tag      byte // of the record before
	Level    int  // the highest of the chunks
	Manifest Manifest
	Marks    []protocol.Mark
	lastPair []byte
	Totals   Totals

	form      layout.Form     // of the entry that comes next
	entry     layout.PieceKey // the entry that is being received, by its first piece
	nextPiece uint32
	rest      uint32
	whole     uint64 // the last index up to which, from the horizon on, nothing is missing
}

// Described reports whether the marks are complete.
func (in *Intake) Described() bool {
	return in.Manifest.Marks > 0 && uint64(len(in.Marks)) == in.Manifest.Marks
}

// Done reports whether the snapshot is whole.
func (in *Intake) Done() bool { return in.tag == RecordEnd }

// Chunk takes one chunk in.
func (in *Intake) Chunk(chunk []byte, to Sink) error {
	sequence, records, err := openChunk(chunk)
	if err != nil {
		return err
	}
	if sequence != in.sequence || in.Done() {
		return fmt.Errorf("%w: number %d instead of %d", errChunk, sequence, in.sequence)
	}
	in.sequence++
	in.Level = max(in.Level, chunkLevel(chunk))
	return splitRecords(records, func(tag byte, content []byte) error { return in.record(tag, content, to) })
}

func (in *Intake) record(tag byte, content []byte, to Sink) (err error) {
	isForm := tag == RecordForm && in.Level >= feature.Packs
	if isForm {
		tag = RecordPiece
	}
	if tag < in.tag || in.Done() || (tag == in.tag && tag == RecordManifest) || (in.tag == 0) != (tag == RecordManifest) {
		return fmt.Errorf("%w: record %d after %d", errChunk, tag, in.tag)
	}
	if tag > RecordMark && !in.Described() {
		return fmt.Errorf("%w: %d marks of %d", errChunk, len(in.Marks), in.Manifest.Marks)
	}
	in.tag = tag
	switch tag {
	case RecordManifest:
		in.Manifest, err = decodeManifest(content)
		in.whole = in.Manifest.Checkpoint.Horizon
		return err
	case RecordMark:
		return in.mark(content, to)
	case RecordPair:
		return in.pairRecord(content, to)
	case RecordPiece:
		if isForm {
			in.form, err = DecodeForm(content)
			return err
		}
		return in.pieceRecord(content, to)
	case RecordEnd:
		return in.end(content)
	}
	return fmt.Errorf("%w: unknown record %d", errChunk, tag)
}

func (in *Intake) mark(content []byte, to Sink) error {
	if len(content) != 8+layout.MarkValueBytes {
		return fmt.Errorf("%w: mark of %d bytes", errChunk, len(content))
	}
	m, err := layout.DecodeMark(content[:8], content[8:])
	if err != nil {
		return err
	}
	n := len(in.Marks)
	switch {
	case n == 0 && m.Index != 1,
		n > 0 && m.Index <= in.Marks[n-1].Index,
		m.Index > in.Manifest.End.Last,
		in.Described():
		return fmt.Errorf("%w: mark at %d out of place", errChunk, m.Index)
	}
	in.Marks = append(in.Marks, m)
	in.Totals.Marks.Add(layout.HashMark(m), len(content))
	return to.Mark(content[:8], content[8:])
}

func (in *Intake) pairRecord(content []byte, to Sink) error {
	r := protocol.Reader{Rest: content}
	key := r.Bytes(r.Uvarint())
	value := r.Rest
	sum, ok := layout.PairSum(value)
	switch {
	case r.Failed() || !ok || len(key) == 0 || len(key) > layout.MaxPairKeyBytes || len(value) > layout.PairSumBytes+layout.MaxPairValueBytes:
		return fmt.Errorf("%w: a pair does not fit", errChunk)
	case in.lastPair != nil && bytes.Compare(in.lastPair, key) >= 0:
		return fmt.Errorf("%w: pair %x out of order", errChunk, key)
	case sum != in.Pair(key, value[layout.PairSumBytes:]):
		return fmt.Errorf("%w: pair %x: checksum mismatch", errChunk, key)
	}
	in.lastPair = append(in.lastPair[:0], key...)
	in.Totals.Pairs.Add(layout.HashPair(key, sum), len(key)+len(value))
	return to.Pair(key, value)
}

func (in *Intake) pieceRecord(content []byte, to Sink) error {
	size := layout.PieceKeyBytes
	if len(content) >= layout.PieceKeyBytes && bytes.Equal(content[8:12], []byte{0, 0, 0, 0}) {
		size = layout.FirstKeyBytes
	}
	if len(content) < size {
		return fmt.Errorf("%w: a piece does not fit", errChunk)
	}
	key, data := content[:size], content[size:]
	k, ok := layout.ParsePieceKey(key)
	if !ok {
		return fmt.Errorf("%w: %x is not the key of a piece", errChunk, key)
	}
	if err := in.place(k, len(data)); err != nil {
		return fmt.Errorf("%w: entry %d, piece %d: %w", errChunk, k.Index, k.Piece, err)
	}
	if k.Sum != in.Piece(k.Index, k.Piece, in.entry.Header.Term, in.entry.Header.Lineage, k.Header, data) {
		return fmt.Errorf("%w: entry %d, piece %d: checksum mismatch", errChunk, k.Index, k.Piece)
	}
	if k.Piece > 0 {
		in.rest = in.Follow(in.rest, k.Sum)
	}
	if in.nextPiece == layout.Pieces(in.entry.Header.Size) && in.rest != in.entry.Header.Rest {
		return fmt.Errorf("%w: entry %d: checksum mismatch", errChunk, k.Index)
	}
	in.Totals.Log.Add(layout.HashKey(key), len(content))
	if err := in.passForm(k, to); err != nil {
		return err
	}
	return to.Piece(key, data)
}

// passForm hands on the form that came before a piece, if any.
func (in *Intake) passForm(k layout.PieceKey, to Sink) error {
	form := in.form
	if in.form = (layout.Form{}); form.Packing == layout.Unpacked {
		return nil
	}
	if n := len(form.Holes); k.Piece != 0 || n > 0 && (k.Index > in.Manifest.Checkpoint.Index || form.Holes[n-1].To > k.Header.Size) {
		return fmt.Errorf("%w: entry %d cannot have its form", errChunk, k.Index)
	}
	to.Form(form)
	return nil
}

// place checks that a piece is the one that may come next.
func (in *Intake) place(k layout.PieceKey, size int) error {
	if k.Piece == 0 {
		if err := in.begin(k); err != nil {
			return err
		}
	}
	if k.Index != in.entry.Index || k.Piece != in.nextPiece || k.Piece >= layout.Pieces(in.entry.Header.Size) {
		return errors.New("out of order")
	}
	if from, to := layout.PieceSpan(in.entry.Header.Size, k.Piece); size != int(to-from) {
		return errors.New("wrong length")
	}
	in.nextPiece++
	return nil
}

// begin goes on to another entry.
func (in *Intake) begin(k layout.PieceKey) error {
	checkpoint := &in.Manifest.Checkpoint
	switch mark, ok := layout.FindMark(in.Marks, k.Index); {
	case in.entry.Index > 0 && in.nextPiece != layout.Pieces(in.entry.Header.Size):
		return fmt.Errorf("entry %d is not complete", in.entry.Index)
	case k.Index <= in.entry.Index || k.Index > in.Manifest.End.Last:
		return errors.New("out of order")
	case k.Index > checkpoint.Horizon && k.Index != in.whole+1:
		return fmt.Errorf("entry %d is missing", in.whole+1)
	case !ok || mark.Term != k.Header.Term || mark.Lineage != k.Header.Lineage:
		return errors.New("its term and lineage are not those of the marks")
	}
	if k.Index > checkpoint.Horizon {
		in.whole = k.Index
	}
	in.entry, in.nextPiece, in.rest = k, 0, 0
	return nil
}

func (in *Intake) end(content []byte) error {
	sent, err := decodeTotals(content)
	switch {
	case err != nil:
		return err
	case in.entry.Index > 0 && in.nextPiece != layout.Pieces(in.entry.Header.Size):
		return fmt.Errorf("%w: entry %d is not complete", errChunk, in.entry.Index)
	case in.whole != in.Manifest.End.Last:
		return fmt.Errorf("%w: entry %d is missing", errChunk, in.whole+1)
	case sent != in.Totals:
		return fmt.Errorf("%w: the totals differ from those of the sender", errChunk)
	}
	return nil
}
