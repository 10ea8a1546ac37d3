// Package fastbatch records the progress of a stream's open fast-ingest batches (ADR-50), so that a
// new leader can continue them.
//
// A fast-ingest batch is a series of messages that the publisher numbers, and that are stored one by
// one. A Table owns the open batches. The caller updates a batch's Progress for every message.
package fastbatch

import (
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// Table is the open batches of one stream. The zero value is empty.
type Table struct {
	open map[string]*Progress // by ID
}

// Progress says how far a batch has come.
type Progress struct {
	Info
	Waits bool // a message failed its precondition (Result.Unmet), and no later one may be stored before it
}

// Info describes an open fast-ingest batch.
type Info struct {
	ID     string
	Seq    uint64 // number of the last message that was decided
	Stored uint64 // stream sequence of the last message that was stored; 0 for none
	Flow   uint16 // the publisher wants a response after at most this many messages
	GapOk  bool   // the batch continues after missing or rejected messages
	Reply  string // reply subject of its first message
}

// Begin opens a batch, and replaces any open batch with that ID.
func (t *Table) Begin(id string, flow uint16, gapOk bool, reply string) *Progress {
	b := &Progress{Info: Info{ID: id, Flow: flow, GapOk: gapOk, Reply: reply}}
	ram.SetIn(&t.open, id, b)
	return b
}

// Get returns the open batch with that ID, or nil.
func (t *Table) Get(id []byte) *Progress { return t.open[string(id)] }

// End forgets a batch.
func (t *Table) End(id string) { delete(t.open, id) }

// List returns the open batches in the order of their IDs.
func (t *Table) List() []Info {
	var all []Info
	for _, id := range slices.Sorted(maps.Keys(t.open)) {
		all = append(all, t.open[id].Info)
	}
	return all
}

// Memory returns the estimated RAM in bytes.
func (t *Table) Memory() int64 { return int64(len(t.open) * ram.FastBatchBytes) }

// Flags of a batch in a checkpoint.
const (
	batchGapOk = 1
	batchWaits = 2
)

// Append encodes the open batches for a checkpoint.
func (t *Table) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.open)))
	for _, b := range t.List() {
		dst = protocol.AppendText(dst, b.ID)
		dst = binary.AppendUvarint(dst, b.Seq)
		dst = binary.AppendUvarint(dst, b.Stored)
		dst = binary.AppendUvarint(dst, uint64(b.Flow))
		flags := byte(0)
		if b.GapOk {
			flags |= batchGapOk
		}
		if t.open[b.ID].Waits {
			flags |= batchWaits
		}
		dst = protocol.AppendText(append(dst, flags), b.Reply)
	}
	return dst
}

// Restore decodes the result of Append.
func (t *Table) Restore(r *protocol.Reader) {
	t.open = nil
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		id := string(r.Bytes(r.Uvarint()))
		b := &Progress{Info: Info{ID: id, Seq: r.Uvarint(), Stored: r.Uvarint()}}
		flow, flags := r.Uvarint(), r.Byte()
		b.Flow, b.GapOk, b.Waits = uint16(flow), flags&batchGapOk != 0, flags&batchWaits != 0
		b.Reply = string(r.Bytes(r.Uvarint()))
		if flow > math.MaxUint16 || flags > batchGapOk|batchWaits || t.open[id] != nil {
			r.Fail()
			return
		}
		ram.SetIn(&t.open, id, b)
	}
}
