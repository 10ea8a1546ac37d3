package httpapi

import (
	"cmp"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/httpapi/internal/readings"
)

// walk visits the messages of a stream that match a filter. It needs no consumer.
type walk struct {
	*request
	stream, filter string
	preview        int // bytes of each payload that are kept
	// visit returns false to end the walk.
	visit func(*message) bool

	started bool     // the leader has supplied a message
	replica *replica // supplies the others, unless it is nil
}

func (w *walk) get(which server.JSApiMsgGetRequest) (*message, error) {
	m, err := w.getWhole(which)
	if m != nil {
		m.shorten(w.preview)
	}
	return m, err
}

func (w *walk) getWhole(which server.JSApiMsgGetRequest) (*message, error) {
	if w.replica != nil {
		if stored, ok := w.replica.get(which); stored != nil {
			return messageOf(w.request, w.stream, stored)
		} else if ok {
			return nil, nil
		}
	}
	m, err := fetch(w.request, w.stream, which)
	if m != nil && !w.started {
		w.started, w.replica = true, openReplica(w.request, w.stream, m)
	}
	return m, err
}

// next returns the first message at or after a sequence, or nil.
func (w *walk) next(seq uint64) (*message, error) {
	return w.get(server.JSApiMsgGetRequest{Seq: seq, NextFor: w.filter})
}

// forward visits the messages from a sequence on.
func (w *walk) forward(seq uint64) error {
	for {
		m, err := w.next(seq)
		if err != nil || m == nil || !w.visit(m) {
			return err
		}
		seq = m.Seq + 1
	}
}

// backward visits the messages from last down to first.
//
// JetStream finds only the next message, not the one before. So the walk searches spans of doubling size below the last
// message. That takes about one request for each message where they are dense, and about three where they are sparse.
func (w *walk) backward(first, last uint64) error {
	oldest, err := w.next(first)
	if err != nil || oldest == nil || oldest.Seq > last {
		return err
	}
	newest, err := w.get(server.JSApiMsgGetRequest{LastFor: w.filter})
	if err != nil || newest == nil {
		return err
	}
	end := min(last, newest.Seq) + 1
	for size := uint64(1); end > oldest.Seq; size *= 2 {
		begin := end - min(size, end-oldest.Seq)
		more, err := w.span(begin, end)
		if err != nil || !more {
			return err
		}
		end = begin
	}
	return nil
}

// span visits the messages from below end down to begin, and reports whether the walk goes on.
func (w *walk) span(begin, end uint64) (more bool, err error) {
	if begin >= end {
		return true, nil
	}
	lowest, err := w.next(begin)
	if err != nil || lowest == nil || lowest.Seq >= end {
		return true, err
	}
	rest := lowest.Seq + 1
	middle := rest + (end-rest)/2
	for _, half := range [][2]uint64{{middle, end}, {rest, middle}} {
		more, err := w.span(half[0], half[1])
		if err != nil || !more {
			return false, err
		}
	}
	return w.visit(lowest), nil
}

// scan visits the rows of a selection that JetStream cannot search for. This node finds them, although it may lag behind
// a removal. So each still goes through get, and a page never has a message that was just deleted.
func (w *walk) scan(which selection, first, last uint64, backward bool) error {
	s, err := openScan(w.request, which)
	if err != nil {
		return err
	}
	var failed error
	visit := func(seq uint64) bool {
		var m *message
		m, failed = w.get(server.JSApiMsgGetRequest{Seq: seq})
		return failed == nil && (m == nil || w.visit(m))
	}
	first, last = max(first, s.first), min(last, s.last)
	if backward {
		err = s.backward(first, last, visit)
	} else {
		err = s.forward(first, last, func(row *readings.Row) bool { return visit(row.Seq) })
	}
	return cmp.Or(err, failed)
}
