package msgstore

import (
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/logspace"
	"holdfast/node/machine/internal/msgindex"
)

// The cost of FindSparse in rows. Looking at a block costs LookRows plus its runs. A block that may
// have messages to move costs BlockRows plus its live messages in addition.
const LookRows, BlockRows = 8, 64

// SparseScan is the progress and the remaining budget of a search for messages to compact.
type SparseScan struct {
	IsSparse func(entry uint64) bool // whether the messages of an entry are to move
	Seq      uint64                  // the search continues here
	Bytes    int                     // of messages that may still be found
	Rows     int                     // of the index that may still be inspected
	Found    []command.Moved         // the result
}

// FindSparse appends the messages that lie in sparse segments of the log to scan.Found. It reports
// whether it reached the end of the stream within the budget.
func (s *Store) FindSparse(scan *SparseScan) (done bool) {
	for b := range s.index.Blocks(scan.Seq) {
		if scan.Rows <= 0 || len(scan.Found) >= command.MaxSlots-msgindex.MaxBlockMessages {
			return false
		}
		scan.Rows -= LookRows + b.Runs()
		if scan.mayBeSparse(b) {
			scan.Rows -= BlockRows + b.Live()
			if s.findSparseIn(b, scan); scan.Bytes <= 0 {
				return false
			}
		}
		scan.Seq = b.End()
	}
	return true
}

func (scan *SparseScan) mayBeSparse(b msgindex.Block) bool {
	for run := range b.Runs() {
		if scan.IsSparse(b.RunEntry(run)) {
			return true
		}
	}
	return false
}

func (s *Store) findSparseIn(b msgindex.Block, scan *SparseScan) {
	entry, sparse := uint64(0), false
	for seq, r := range b.Messages(scan.Seq) {
		if scan.Bytes <= 0 {
			return
		}
		if r.Entry != entry {
			entry, sparse = r.Entry, scan.IsSparse(r.Entry)
		}
		if sparse {
			moved := command.Moved{Stream: s.stream, Stored: s.Describe(seq, &r)}
			scan.Found = append(scan.Found, moved)
			scan.Bytes -= int(moved.Size)
			scan.Seq = seq + 1
		}
	}
}

// Mover applies one move entry to the stores of its messages.
type Mover struct {
	entry      uint64
	entrySize  int
	relocation msgindex.Relocation
}

// NewMover returns the Mover for the entry with that index and length. The caller must call Finish.
func NewMover(entry uint64, entrySize int) Mover {
	return Mover{entry, entrySize, msgindex.RelocateTo(entry)}
}

// Move points a message to its copy at the offset, whose command has the given size and subject. It
// reports false if the message was removed or moved since the move was proposed.
func (m *Mover) Move(s *Store, from command.MovedFrom, subject []byte, offset, size uint32) bool {
	r, ok := s.index.Get(from.Seq)
	if !ok || r.Entry != from.Entry || s.Locate(&r).Size != size || s.subjects.Name(r.Subject) != string(subject) {
		return false
	}
	if !m.relocation.Add(&s.index, from.Seq, offset) {
		return false
	}
	live := logspace.MessageSize(len(subject), r.Content)
	s.space.Add(m.entry, m.entrySize, live)
	s.space.Remove(r.Entry, 1, live)
	return true
}

// Finish completes the moves.
func (m *Mover) Finish() { m.relocation.Flush() }
