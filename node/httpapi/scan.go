package httpapi

import (
	"bytes"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/header"
	"holdfast/node/httpapi/internal/readings"
	"holdfast/node/machine"
)

// One turn of the event loop looks at up to sliceSequences in the index, and reads up to sliceMessages or about sliceBytes.
const sliceSequences, sliceMessages, sliceBytes = 8192, 128, 256 << 10

var (
	errBehind     = failf(http.StatusServiceUnavailable, "this node does not have all messages of the stream yet; try again, or ask another node")
	errUnreadable = failf(http.StatusServiceUnavailable, "a message is corrupt at this node, and waits for its repair; try again, or ask another node")
	errReplaced   = failf(http.StatusConflict, "the stream was deleted or replaced while it was read")
	errOvertaken  = failf(http.StatusConflict, "messages were removed before they were read; try again, or begin later with since")
)

// scan reads the rows of a selection from this node's store, one slice in each turn of the loop. A request for each
// row would be far slower, and a consumer would write to the log.
//
// It covers the messages that the leader had at its start. The NATS server checks the caller's permission for each slice.
type scan struct {
	*request
	selection
	// The scan reads the messages whose subjects match searched. selects then decides by the filters of the selection.
	searched        []string
	covers, selects func(subject string) bool
	identity        string // of the stream
	first, last     uint64 // no selected row lies outside these sequences
	// mustBeWhole makes forward fail if a message is removed before it is read.
	mustBeWhole bool
}

// openScan waits until this node has the leader's messages.
func openScan(r *request, which selection) (*scan, error) {
	s := scan{request: r, selection: which, searched: which.filters}
	if which.byOriginal {
		s.searched = []string{">"}
	}
	s.covers, _ = machine.Covering(s.searched)
	s.selects, _ = machine.Covering(which.filters)
	if err := authorizeRead(r, s.stream); err != nil {
		return nil, err
	}
	info, err := streamInfo(r, s.stream)
	if err != nil {
		return nil, err
	}
	locate := func(a *machine.Account) *scan {
		stream := a.Stream(s.stream)
		if stream == nil || !stream.Created().Equal(info.Created) || stream.LastSeq() < info.State.LastSeq {
			return nil
		}
		s.identity, s.first, s.last = stream.Identity(), max(info.State.FirstSeq, 1), info.State.LastSeq
		if !s.since.IsZero() { // no row's time is after its arrival
			s.first = max(s.first, stream.SequenceAt(s.since.UnixNano()))
		}
		// A copy may arrive any time after its row's time, and a dead letter has the headers of its message.
		if !s.until.IsZero() && !stream.MayHoldCopies() && !slices.Contains(letterStreams(a), s.stream) {
			s.last = min(s.last, stream.SequenceAt(s.until.UnixNano())-1)
		}
		return &s
	}
	return poll(r, errBehind, locate, func(located *scan) bool { return located != nil })
}

// authorizeRead asks for a message that cannot exist, which needs the same permission as any other.
func authorizeRead(r *request, stream string) error {
	return r.try(func(r *request) error {
		_, err := fetch(r, stream, server.JSApiMsgGetRequest{Seq: math.MaxUint64})
		return err
	})
}

// slice is the result of one turn of the loop.
type slice struct {
	rows   []readings.Row
	next   uint64 // the sequence at which to continue
	read   uint64 // the number of messages that were searched for, whatever their time
	toRead uint64 // the same up to the end of the scan, if it was asked for
}

// forward visits the rows from first to last, until visit returns false.
func (s *scan) forward(first, last uint64, visit func(*readings.Row) bool) error {
	var read, toRead uint64
	for next := first; next <= last; {
		part, err := s.readSlice(next, last, s.mustBeWhole && next == first)
		if err != nil {
			return err
		}
		for i := range part.rows {
			if !visit(&part.rows[i]) {
				return nil
			}
		}
		next, read, toRead = part.next, read+part.read, toRead+part.toRead
	}
	if read < toRead {
		return errOvertaken
	}
	return nil
}

// backward visits the sequences of the rows from last down to first, until visit returns false. The index has no
// search backward, so it reads spans of doubling size, and keeps the end of each.
func (s *scan) backward(first, last uint64, visit func(seq uint64) bool) error {
	for size := uint64(sliceMessages); first <= last; size = min(2*size, last) {
		begin := last + 1 - min(size, last+1-first)
		var found []uint64
		err := s.forward(begin, last, func(row *readings.Row) bool {
			found = append(found, row.Seq)
			if len(found) > maxRows+1 {
				found = found[1:]
				begin = found[0]
			}
			return true
		})
		if err != nil {
			return err
		}
		for _, seq := range slices.Backward(found) {
			if !visit(seq) {
				return nil
			}
		}
		last = begin - 1
	}
	return nil
}

func (s *scan) readSlice(from, last uint64, counts bool) (*slice, error) {
	s.extendDeadline()
	read := func(a *machine.Account) *slice {
		stream := a.Stream(s.stream)
		if stream == nil || stream.Identity() != s.identity {
			return nil
		}
		part := s.readOnLoop(stream, from, last)
		if counts { // in the same turn, because a full stream loses its first messages all the time
			part.toRead = stream.Pending(from, s.searched...) - stream.Pending(last+1, s.searched...)
		}
		return &part
	}
	part, err := poll(s.request, errUnreadable, read, func(part *slice) bool { return part == nil || part.next > from })
	switch {
	case err != nil:
		return nil, err
	case part == nil:
		return nil, errReplaced
	case len(part.rows) > 0:
		err = authorizeRead(s.request, s.stream)
	}
	if hasCode(err, server.JSStreamNotFoundErr) {
		return nil, errReplaced
	}
	return part, err
}

// wants takes a message that the scan has searched for.
func (s *scan) wants(m *machine.Message) bool {
	if !s.byOriginal {
		return true
	}
	original := header.Value(m.Header, letterPrefix+"Subject")
	return s.selects(string(m.Subject)) || len(original) > 0 && s.selects(string(original))
}

// readOnLoop stops before a message that is corrupt.
func (s *scan) readOnLoop(stream *machine.Stream, from, last uint64) slice {
	part, end := slice{next: from}, min(last+1, from+sliceSequences)
	vouched := vouchedClaims(stream)
	for size := 0; part.next < end && part.read < sliceMessages && size < sliceBytes; {
		stored, found, next := stream.Seek(part.next, s.covers, int(end-part.next))
		if found && stored.Seq <= last {
			m, readable := s.api.ReadMessage(stored.Location)
			if !readable {
				break
			}
			row := readings.Row{Seq: stored.Seq, Arrival: time.Unix(0, stored.Stamp).UTC(), Header: vouched(stored.Seq, m.Header)}
			if s.includes(row.Time()) && s.wants(&m) { // the clones free the bytes that the store has read ahead
				row.Subject, row.Header, row.Payload = string(m.Subject), bytes.Clone(row.Header), bytes.Clone(m.Payload)
				part.rows = append(part.rows, row)
			}
			part.read, size = part.read+1, size+int(stored.Size)
		}
		part.next = next
	}
	return part
}
