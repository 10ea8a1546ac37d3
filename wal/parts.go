package wal

import "holdfast/wal/internal/snapshot"

// Select divides an export into parts, which a Joiner makes one snapshot again. Before the first call
// of Next, it limits the entries to those from first to last, which may be none. After Next has
// reported the end, it begins another part, which has only those entries.
func (x *Export) Select(first, last uint64) {
	x.pieces.index, x.pieces.to = first, min(last, x.manifest.End.Last)
	if x.done {
		x.done, x.tag, x.sequence, x.totals = false, snapshot.RecordPiece, 0, snapshot.Totals{}
	}
}

// Split returns an export with only the checkpoint, so that the entries can be read before it. X then has only
// the parts that Select begins. It must be called before Next.
func (x *Export) Split() *Export {
	checkpoint := *x
	checkpoint.Select(1, 0)
	x.done = true
	return &checkpoint
}

// HasHoles reports whether a chunk of an Export announces an entry with holes.
func HasHoles(chunk []byte) bool { return snapshot.HasHoles(chunk) }

// Joiner makes one snapshot from parts of exports of the same log; see Export.Select. The reader of
// that snapshot checks its content.
type Joiner struct {
	joiner snapshot.Joiner
	emit   func(chunk []byte) error
}

// NewJoiner returns a Joiner that passes its chunks to emit. A chunk is valid during the call.
func NewJoiner(emit func(chunk []byte) error) *Joiner { return &Joiner{emit: emit} }

// Add takes the next part, and returns how many of its entries were wanted. The first part has the
// checkpoint, and the others follow in the order of the log.
func (j *Joiner) Add(next Chunks, wanted func(index uint64) bool) (entries uint64, err error) {
	before := j.joiner.Entries
	err = eachChunk(next, func(chunk []byte) error {
		joined, err := j.joiner.Chunk(chunk, wanted)
		if err != nil {
			return err
		}
		return j.emit(joined)
	})
	return j.joiner.Entries - before, err
}

// Finish emits the last chunk.
func (j *Joiner) Finish() error { return j.emit(j.joiner.End()) }
