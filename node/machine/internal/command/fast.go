package command

import "encoding/binary"

// FastMember identifies a publish as a message of a fast-ingest batch (ADR-50).
type FastMember struct {
	ID    []byte
	Seq   uint64
	Begin bool // it begins the batch: Flow, GapOk and Reply are set
	Last  bool // it ends the batch
	// Resumes says that no other message of the batch is in flight. A message that was not stored
	// because of its precondition (Result.Unmet) is therefore this one, or will never come.
	Resumes bool
	Flow    uint16
	GapOk   bool
	Reply   []byte
}

// Flags of an OpFast. One OpFast covers a run of consecutive publishes of one batch.
const (
	RunBegins  = 1
	RunEnds    = 2
	RunGapOk   = 4
	RunResumes = 8

	RunFlags = RunBegins | RunEnds | RunGapOk | RunResumes
)

// runBuilder tracks the last OpFast of a Batch, so that the next message can join its run.
type runBuilder struct {
	stream  Incarnation
	id      []byte
	next    uint64 // number that the next message needs to join the run
	slot    int    // slot that the next message needs to join the run
	countAt int    // offset of the run's message count
}

// Fast declares the publish that the caller must add next as a message of a fast-ingest batch.
// Consecutive messages share one command.
func (b *Batch) Fast(stream Incarnation, m *FastMember) {
	r := &b.run
	if !m.Begin && !m.Last && !m.Resumes && r.slot == b.slots && r.next == m.Seq && r.stream == stream && string(r.id) == string(m.ID) {
		count := b.data[r.countAt:]
		binary.LittleEndian.PutUint32(count, binary.LittleEndian.Uint32(count)+1)
		r.next, r.slot = m.Seq+1, b.slots+1
		return
	}
	flags := byte(0)
	if m.Begin {
		flags |= RunBegins
	}
	if m.Last {
		flags |= RunEnds
	}
	if m.GapOk {
		flags |= RunGapOk
	}
	if m.Resumes {
		flags |= RunResumes
	}
	body := append(stream.append(b.body[:0]), flags)
	counted := len(body)
	body = binary.LittleEndian.AppendUint32(body, 1)
	body = binary.AppendUvarint(body, m.Seq)
	body = append(binary.AppendUvarint(body, uint64(len(m.ID))), m.ID...)
	if m.Begin {
		body = binary.LittleEndian.AppendUint16(body, m.Flow)
		body = append(body, m.Reply...)
	}
	b.body = body
	b.add(OpFast, body)
	*r = runBuilder{stream: stream, id: append(r.id[:0], m.ID...), next: m.Seq + 1, slot: b.slots + 1, countAt: len(b.data) - len(body) + counted}
	if m.Last {
		r.slot = -1
	}
}

// EndFast ends a fast-ingest batch, if it exists.
func (b *Batch) EndFast(stream Incarnation, id string) int {
	return b.add(OpEndFast, append(stream.append(nil), id...))
}
