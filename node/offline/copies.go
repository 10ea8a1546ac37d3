package offline

import (
	"cmp"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

// maxBlocks keeps the record of a stream below about 100 KiB. The copies behind that many blocks are not listed.
const maxBlocks = 1000

// block is consecutive lines of an export that an import has stored under consecutive sequences.
type block struct {
	First uint64 `json:"first_seq"` // in the stream
	Count uint64 `json:"count"`
	Until int64  `json:"until"` // the latest logTime of the lines
}

// logTime orders the lines of all exports of a stream. It is 0 for a line without a date.
func (l *Line) logTime() int64 {
	if l.Time == nil {
		return 0
	}
	return cmp.Or(l.LogTime, l.Time.UnixNano())
}

// blockOf returns the block that has a sequence of the stream, or nil.
func (r *record) blockOf(sequence uint64) *block {
	for _, b := range r.Copies {
		if b.First <= sequence && sequence < b.First+b.Count {
			return b
		}
	}
	return nil
}

// listCopy records the sequence that the stream has given to a line. The index counts the stream's lines in the export.
func (r *record) listCopy(line *Line, index, sequence uint64) {
	b := r.growing
	if b == nil || index != r.lastIndex+1 || sequence != b.First+b.Count {
		id := lineID(line)
		if len(r.Copies) >= maxBlocks || r.Copies[id] != nil { // lines without sequences and dates can have the same ID
			r.complete = false
			r.unlisted[sequence] = true
			return
		}
		b = &block{First: sequence}
		r.Copies[id] = b
	}
	b.Count++
	b.Until = max(b.Until, line.logTime())
	r.growing, r.lastIndex = b, index
}

// findListed reports whether the record lists a copy of the line, and counts that copy.
func (i *importer) findListed(t *target, line *Line, m *nats.Msg) (bool, error) {
	h := &t.held
	if len(h.ahead) > 0 {
		id := lineID(line)
		if b, ok := h.ahead[id]; ok {
			h.entered = append(h.entered, b)
			delete(h.ahead, id)
		}
	}
	if len(h.entered) == 0 {
		return false, nil
	}
	innermost := len(h.entered) - 1
	b := h.entered[innermost]
	h.entered = h.entered[:innermost]
	stored, err := i.look(t, b.First)
	if err != nil {
		return false, err
	}
	if stored != nil && !hasSameBody(stored, m) {
		// The earlier import has merged other files. Only the contents can show which lines the rest of the block has.
		t.record.complete = false
		return false, i.readContents(&h.copies, t, b.First-1, b.First+b.Count-1)
	}
	if b.Count > 1 {
		h.entered = append(h.entered, block{First: b.First + 1, Count: b.Count - 1})
	}
	h.position++
	if stored != nil {
		t.foundCopy(stored.Sequence, m)
		return true, nil
	}
	var last *server.StoredMsg
	if t.hasValues() {
		last, err = i.lastOf(t, m.Subject)
	}
	switch {
	case last == nil:
		h.unsure++
	case t.isNewer(last, line):
		t.skipSuperseded(m)
	default:
		t.lose(fmt.Sprintf("%s has an older value, because the imported one was removed; write it again, or import the export into a new stream", m.Subject))
	}
	return true, err
}
