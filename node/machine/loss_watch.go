package machine

import (
	"cmp"
	"slices"
	"strings"

	"holdfast/node/machine/internal/consumerloss"
)

// A stream forgets the subject of a removed message, and why it went. So only the moment of the removal can tell that a source or
// mirror wanted the message. A consumer counts too little for that: it ends with an outage, it takes a delivered message for
// copied, and a copy in the same account has none.

const (
	maxWatchedRanges = 32
	// maxNamedWatches bounds the watches of a stream that nobody stops, because a receiver elsewhere may never return.
	maxNamedWatches = 256
)

// LossWatch records the messages of some subjects that a stream removes against everybody's will, whether or not a copy
// has them. Only the copy's position tells. A watch is not part of the replicated state.
type LossWatch struct {
	stream *Stream
	name   string
	wants  func(subject string) bool
	ranges []consumerloss.Range // ascending; each begins and ends with a removed message
}

// WatchLosses begins a watch for the subjects that wants accepts. The caller must stop it.
func (s *Stream) WatchLosses(wants func(subject string) bool) *LossWatch {
	w := &LossWatch{stream: s, wants: wants}
	s.watches = append(s.watches, w)
	return w
}

// RenewWatch is WatchLosses for a receiver elsewhere, and replaces the watch with that name. With resumes set, the new watch
// keeps the losses of that one. The watches that were renewed longest ago make space.
func (s *Stream) RenewWatch(name string, wants func(subject string) bool, resumes bool) *LossWatch {
	named := slices.DeleteFunc(slices.Clone(s.watches), func(w *LossWatch) bool { return w.name == "" })
	w := s.WatchLosses(wants)
	w.name = name
	at := slices.IndexFunc(named, func(old *LossWatch) bool { return old.name == name })
	if at >= 0 && resumes {
		w.ranges = named[at].ranges
	}
	if at >= 0 || len(named) == maxNamedWatches {
		named[max(at, 0)].Stop()
	}
	return w
}

// Stream returns the watched stream.
func (w *LossWatch) Stream() *Stream { return w.stream }

// Stop ends the watch.
func (w *LossWatch) Stop() {
	w.stream.watches = slices.DeleteFunc(w.stream.watches, func(other *LossWatch) bool { return other == w })
}

// From returns a range that covers the losses from a sequence on, or 0 twice if there are none.
func (w *LossWatch) From(seq uint64) (first, last uint64) {
	at := w.find(seq)
	if at == len(w.ranges) {
		return 0, 0
	}
	return max(w.ranges[at].First, seq), w.ranges[len(w.ranges)-1].Last
}

// find returns the place of the first range that does not end before a sequence.
func (w *LossWatch) find(seq uint64) int {
	at, _ := slices.BinarySearchFunc(w.ranges, seq, func(r consumerloss.Range, seq uint64) int { return cmp.Compare(r.Last, seq) })
	return at
}

func (w *LossWatch) add(seq uint64) {
	at := w.find(seq - 1)
	if at < len(w.ranges) && w.ranges[at].First <= seq {
		w.ranges[at].Last = max(w.ranges[at].Last, seq)
		return
	}
	w.ranges = slices.Insert(w.ranges, at, consumerloss.Range{First: seq, Last: seq})
	if len(w.ranges) > maxWatchedRanges { // the copy has most likely passed the oldest ones
		w.ranges[1].First = w.ranges[0].First
		w.ranges = slices.Delete(w.ranges, 0, 1)
	}
}

// tellWatches follows the removal of a message. A key of a bucket is meant to expire, and is no loss.
func (s *Stream) tellWatches(r consumerloss.Removal, subject string) {
	if len(s.watches) == 0 || r.Cause.Intended() || !s.countsLosses() || strings.HasPrefix(s.Name(), "KV_") {
		return
	}
	for _, w := range s.watches {
		if w.wants(subject) {
			w.add(r.Seq)
		}
	}
}
