package snapshot

import (
	"encoding/binary"
	"fmt"

	"holdfast/wal/internal/layout"
)

// Joiner rewrites the chunks of several partial snapshots as one snapshot. It leaves out unwanted
// entries, numbers the chunks anew and counts the totals of the log. An Intake checks everything else.
type Joiner struct {
	Entries uint64 // that were wanted

	sequence uint32
	level    int
	totals   Totals
	ended    bool   // the first part, which has the marks and pairs, has ended
	form     []byte // the record that describes the next entry
	taking   bool   // the current entry is wanted
	out      []byte
}

// Chunk returns the rewritten chunk, which is valid until the next call.
func (j *Joiner) Chunk(chunk []byte, wanted func(index uint64) bool) ([]byte, error) {
	j.out = BeginChunk(j.out[:0])
	err := eachRecord(chunk, func(tag byte, content []byte) error {
		switch tag {
		case RecordPiece:
			return j.piece(content, wanted)
		case RecordForm:
			j.form = AppendRecord(j.form[:0], tag, content)
		case RecordEnd:
			totals, err := decodeTotals(content)
			if !j.ended {
				j.totals.Marks, j.totals.Pairs, j.ended = totals.Marks, totals.Pairs, true
			}
			return err
		default:
			j.out = AppendRecord(j.out, tag, content)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	j.level = max(j.level, chunkLevel(chunk))
	return j.seal(), nil
}

func (j *Joiner) piece(content []byte, wanted func(index uint64) bool) error {
	keyBytes := layout.PieceKeyBytes
	if len(content) >= keyBytes && binary.BigEndian.Uint32(content[8:]) == 0 {
		keyBytes = layout.FirstKeyBytes
		if j.taking = wanted(binary.BigEndian.Uint64(content)); j.taking {
			j.Entries++
			j.out = append(j.out, j.form...)
		}
		j.form = j.form[:0]
	}
	if len(content) < keyBytes {
		return fmt.Errorf("%w: a piece does not fit", errChunk)
	}
	if j.taking {
		j.totals.Log.Add(layout.HashKey(content[:keyBytes]), len(content))
		j.out = AppendRecord(j.out, RecordPiece, content)
	}
	return nil
}

// End returns the last chunk.
func (j *Joiner) End() []byte {
	j.out = AppendRecord(BeginChunk(j.out[:0]), RecordEnd, AppendTotals(nil, j.totals))
	return j.seal()
}

func (j *Joiner) seal() []byte {
	SealChunk(j.out, j.sequence, j.level)
	j.sequence++
	return j.out
}

// HasHoles reports whether a chunk announces an entry with holes, or is malformed.
func HasHoles(chunk []byte) (found bool) {
	err := eachRecord(chunk, func(tag byte, content []byte) error {
		if tag != RecordForm {
			return nil
		}
		form, err := DecodeForm(content)
		found = found || len(form.Holes) > 0
		return err
	})
	return found || err != nil
}
