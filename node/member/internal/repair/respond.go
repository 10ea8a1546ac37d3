package repair

import (
	"errors"
	"fmt"

	"holdfast/node/member/internal/frame"
	"holdfast/wal"
)

// maxReads bounds the requests of one member that are read at once. A member has one request in
// flight, and repeats it while this disk hangs.
const maxReads = 2

// responder sends the bytes that other members ask for. It depends on no role and no lineage: a frozen
// store may have the only good copy of an entry that a founder needs.
type responder struct {
	cfg     *Config
	reading map[string]int
}

func (r *responder) respond(to string, m message) {
	if r.reading[to] >= maxReads {
		return
	}
	r.reading[to]++
	otherwise := foreign
	if r.cfg.Receiving() {
		otherwise = undecided
	}
	var body []byte
	var failure error
	r.cfg.Host.Background(func() {
		for i := 0; i < len(m.ranges) && failure == nil; i++ {
			failure = read(r.cfg.Store, &m.ranges[i], otherwise)
		}
		m.kind = typeResponse
		body = m.encode()
	}, func() {
		if r.reading[to]--; failure != nil {
			r.cfg.Host.StoreFailed(fmt.Errorf("read an entry for the repair of %s: %w", to, failure))
			return
		}
		r.cfg.Peers.Send(to, frame.Repair, body)
	})
}

// read sets the verdict and the parts of a range. It compares the term and the lineage again after
// the read, because a leader may replace an entry that this member does not know to be committed.
func read(store Store, w *wanted, otherwise verdict) error {
	holds := func() bool {
		mark, ok := store.Mark(w.Index)
		return ok && mark.Term == w.term && mark.Lineage == w.lineage
	}
	if w.verdict, w.parts = otherwise, nil; !holds() {
		return nil
	}
	parts, err := store.Intact(w.Hole)
	switch {
	case !holds():
	case errors.Is(err, wal.ErrNotPresent):
		w.verdict = dropped
	case err != nil:
		return err
	default:
		w.verdict, w.parts = held, parts
	}
	return nil
}
