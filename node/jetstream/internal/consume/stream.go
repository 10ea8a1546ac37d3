package consume

import (
	"slices"

	"holdfast/node/machine"
)

// Stream holds the consumers that wait for the messages of one stream.
type Stream struct {
	failures map[string]failure // by the name of the line

	set          *Set
	waiting      []*consumer // push consumers, and consumers with pull requests; consumer.place is the index
	touched      bool        // the stream is in Set.touched
	lastAckBatch uint64
	handedOut    uint64 // see Set.HandedOut
}

// NoteWrite records that the open batch has a message for the stream, so that waiting consumers can
// get it with the same batch.
func (st *Stream) NoteWrite() {
	if len(st.waiting) > 0 && !st.touched {
		st.touched = true
		st.set.touched = append(st.set.touched, st)
	}
}

// LastAckBatch returns the number of the last batch with an ack or an early delivery for one of the stream's consumers.
func (st *Stream) LastAckBatch() uint64 { return st.lastAckBatch }

// OpenStream prepares for the consumers of a stream. It comes before Open for any of them.
func (cs *Set) OpenStream(s *machine.Stream) *Stream {
	st := &Stream{set: cs, handedOut: s.LastSeq()}
	cs.streams[s.Incarnation()] = st
	return st
}

// UpdateStream follows a change of a stream's configuration.
func (cs *Set) UpdateStream(s *machine.Stream, now int64) {
	if st := cs.streams[s.Incarnation()]; st != nil {
		for _, c := range st.waiting { // only push consumers have a rate limit, and they always wait
			c.updatePace(now)
		}
		for _, c := range slices.Clone(st.waiting) { // a reader may have consumers only while the retention is limits
			c.followRights()
		}
	}
}

// CloseStream forgets a deleted stream.
func (cs *Set) CloseStream(s *machine.Stream) { delete(cs.streams, s.Incarnation()) }

// Offer schedules the waiting consumers of a stream that have messages pending.
func (cs *Set) Offer(s *machine.Stream) {
	st := cs.streams[s.Incarnation()]
	if st == nil {
		return
	}
	for _, c := range st.waiting {
		if pending, _ := c.machine.Backlog(); pending > 0 {
			c.schedule()
		}
	}
}
