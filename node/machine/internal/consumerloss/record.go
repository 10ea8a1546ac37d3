// Package consumerloss counts the messages that have left the reach of one consumer before it acknowledged them.
//
// A [Record] has a bounded size. Its counts are exact, and its ranges cover every counted sequence. It needs no
// timer, and clearing does not visit it: a [Moment] decides which of its losses are still open.
package consumerloss

import (
	"cmp"
	"encoding/binary"
	"slices"

	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// These bounds are part of the meaning of an entry.
const (
	// Lifetime is how long a record lasts without another loss, in nanoseconds.
	Lifetime  = 24 * 3600 * 1_000_000_000
	maxRanges = 4 // for each cause
)

// Cause says why a message was lost.
type Cause = losscause.Cause

// Removal describes a message that leaves its stream.
type Removal struct {
	Seq       uint64
	Cause     Cause
	Timestamp int64 // of the message; may be 0 for an intended removal
}

// Range says that Count lost messages lie between the sequences First and Last, both included.
type Range struct{ First, Last, Count uint64 }

func (r *Range) join(other Range) {
	*r = Range{First: min(r.First, other.First), Last: max(r.Last, other.Last), Count: r.Count + other.Count}
}

// Messages describes messages that leave together. The zero value has none.
type Messages struct {
	Range
	Delivered uint64 // how many of them were delivered
	// New says that one of the undelivered messages is known to be newer than the consumer.
	New bool
}

// Include adds the messages of a range.
func (m *Messages) Include(r Range) {
	switch {
	case r.Count == 0:
	case m.Count == 0:
		m.Range = r
	default:
		m.join(r)
	}
}

// IncludeDelivered adds a message that was delivered.
func (m *Messages) IncludeDelivered(seq uint64) {
	m.Include(One(seq))
	m.Delivered++
}

// One returns the range of a single message.
func One(seq uint64) Range { return Range{First: seq, Last: seq, Count: 1} }

// Loss sums up the losses of one cause.
type Loss struct {
	Cause Cause
	Count uint64
	// Delivered and New sum up these fields of Messages.
	Delivered uint64
	New       bool
	// Began and Latest are the timestamps of the first and the latest loss. Index is the log index of the latest.
	Began, Latest int64
	Index         uint64
	// Ranges has at most four ranges, in ascending order. The nearest ones are joined to stay within that bound.
	Ranges []Range
	// Declared says that the operator has declared the cause as intended. Only the results of Open have it.
	Declared bool
	// Unwanted says that nobody has asked for the loss, although its cause usually is intended. It is never stored.
	Unwanted bool

	revocable []uint64 // see revoke.go
}

// Intended reports whether a client or an operator has asked for the loss.
func (l *Loss) Intended() bool { return l.Declared || (l.Cause.Intended() && !l.Unwanted) }

func (l *Loss) addRange(r Range) {
	end := len(l.Ranges)
	if end > 0 && l.Ranges[end-1].Last+1 == r.First { // a ring that turns
		l.Ranges[end-1].join(r)
		return
	}
	at := end
	for at > 0 && l.Ranges[at-1].First > r.First {
		at--
	}
	l.Ranges = slices.Insert(l.Ranges, at, r)
	for len(l.Ranges) > 1 {
		nearest := 0
		for i := 1; i < len(l.Ranges)-1; i++ {
			if l.gapAfter(i) < l.gapAfter(nearest) {
				nearest = i
			}
		}
		if l.gapAfter(nearest) > 1 && len(l.Ranges) <= maxRanges {
			return
		}
		l.Ranges[nearest].join(l.Ranges[nearest+1])
		l.Ranges = slices.Delete(l.Ranges, nearest+1, nearest+2)
	}
}

// gapAfter returns the distance from a range to the next one, or 0 if they overlap.
func (l *Loss) gapAfter(i int) uint64 {
	next := l.Ranges[i+1].First
	return next - min(l.Ranges[i].Last, next)
}

// Moment is a point in the log.
type Moment struct {
	Index   uint64 // of the entry
	Now     int64  // timestamp
	Cleared uint64 // the operator has cleared the losses up to this log index
	// Declared has the causes that the operator has declared as intended for the record.
	Declared losscause.Set
}

// Declaring returns the moment with more declared causes.
func (at Moment) Declaring(causes losscause.Set) Moment {
	at.Declared |= causes
	return at
}

func (at Moment) intends(cause Cause) bool { return cause.Intended() || at.Declared.Has(cause) }

// Record is the replicated state of one consumer. The zero value is empty.
type Record struct {
	losses []Loss // by cause
}

// IsZero reports whether the record has never counted a loss.
func (r *Record) IsZero() bool { return len(r.losses) == 0 }

// Add counts lost messages, of which there must be at least one.
func (r *Record) Add(at Moment, cause Cause, lost Messages) {
	l := r.find(cause)
	if l == nil || l.Index != at.Index { // once in an entry is enough
		l = r.begin(at, cause)
	}
	l.Count += lost.Count
	l.Delivered += lost.Delivered
	l.New = l.New || lost.New
	l.addRange(lost.Range)
}

func (r *Record) find(cause Cause) *Loss {
	for i := range r.losses {
		if r.losses[i].Cause == cause {
			return &r.losses[i]
		}
	}
	return nil
}

// begin drops the losses that have ended, and returns the loss of a cause with the time of the moment.
func (r *Record) begin(at Moment, cause Cause) *Loss {
	ends := r.ends(at)
	r.losses = slices.DeleteFunc(r.losses, func(l Loss) bool { return ends.before(at, &l) })
	place, found := slices.BinarySearchFunc(r.losses, cause, func(l Loss, c Cause) int { return cmp.Compare(l.Cause, c) })
	if !found {
		r.losses = slices.Insert(r.losses, place, Loss{Cause: cause, Began: at.Now})
	}
	l := &r.losses[place]
	l.Latest, l.Index = at.Now, at.Index
	return l
}

// ends has the timestamps at which the losses of a record end. Intended losses have a time of their own, because
// they may come every day, and must not keep a finding alive.
type ends struct{ intended, others int64 }

func (r *Record) ends(at Moment) (e ends) {
	for i := range r.losses {
		l := &r.losses[i]
		if at.intends(l.Cause) {
			e.intended = max(e.intended, l.Latest+Lifetime)
		} else {
			e.others = max(e.others, l.Latest+Lifetime)
		}
	}
	return e
}

// before reports whether a loss has ended by a moment.
func (e ends) before(at Moment, l *Loss) bool {
	end := e.others
	if at.intends(l.Cause) {
		end = e.intended
	}
	return l.Index <= at.Cleared || at.Now >= end
}

// Open returns a copy of the losses that have not ended at a moment, in the order of their causes.
func (r *Record) Open(at Moment) (open []Loss) {
	ends := r.ends(at)
	for _, l := range r.losses {
		if !ends.before(at, &l) {
			l.Ranges, l.revocable = slices.Clone(l.Ranges), nil
			l.Declared = at.Declared.Has(l.Cause)
			open = append(open, l)
		}
	}
	return open
}

// Clear drops each cause that has no loss after a log index.
func (r *Record) Clear(index uint64) {
	r.losses = slices.DeleteFunc(r.losses, func(l Loss) bool { return l.Index <= index })
}

// Drop drops the losses of a cause.
func (r *Record) Drop(cause Cause) {
	r.losses = slices.DeleteFunc(r.losses, func(l Loss) bool { return l.Cause == cause })
}

// DropAll drops the losses of several causes.
func (r *Record) DropAll(causes losscause.Set) {
	r.losses = slices.DeleteFunc(r.losses, func(l Loss) bool { return causes.Has(l.Cause) })
}

// Absorb counts the open losses of another record as losses of this moment.
func (r *Record) Absorb(at Moment, other *Record) {
	for _, l := range other.Open(at) {
		for i, one := range l.Ranges {
			lost := Messages{Range: one}
			if i == 0 {
				lost.Delivered = l.Delivered
			}
			r.Add(at, l.Cause, lost)
		}
	}
}

// Missed sums up the undelivered messages that limits have removed, whether or not their losses have ended.
func (r *Record) Missed() (count uint64, latest int64, isNew bool) {
	for i := range r.losses {
		l := &r.losses[i]
		if l.Cause.IsLimit() && l.Count > l.Delivered {
			count, latest, isNew = count+l.Count-l.Delivered, max(latest, l.Latest), isNew || l.New
		}
	}
	return count, latest, isNew
}

// Memory returns the estimated RAM in bytes.
func (r *Record) Memory() int64 {
	const lossBytes = 104 + 2*maxRanges*24
	bytes := cap(r.losses) * lossBytes
	for i := range r.losses {
		bytes += 8 * cap(r.losses[i].revocable)
	}
	return int64(bytes)
}

// AppendCounters appends the numbers that a summary of the state covers.
func (r *Record) AppendCounters(dst []uint64) []uint64 {
	for i := range r.losses {
		dst = append(dst, uint64(r.losses[i].Cause), r.losses[i].Count)
	}
	return dst
}

// Append encodes the record for a checkpoint. It appends nothing for an empty one.
func (r *Record) Append(dst []byte) []byte {
	if r.IsZero() {
		return dst
	}
	dst = append(dst, byte(len(r.losses)))
	for _, l := range r.losses {
		dst = command.AppendFlag(append(dst, byte(l.Cause)), l.New)
		for _, n := range [...]uint64{l.Delivered, uint64(l.Began), uint64(l.Latest), l.Index, uint64(len(l.Ranges))} {
			dst = binary.AppendUvarint(dst, n)
		}
		for _, one := range l.Ranges {
			for _, n := range [...]uint64{one.First, one.Last, one.Count} {
				dst = binary.AppendUvarint(dst, n)
			}
		}
	}
	return dst
}

// Restore decodes a record that is not empty.
func (r *Record) Restore(in *protocol.Reader) {
	for left := in.Byte(); left > 0 && !in.Failed(); left-- {
		l := Loss{Cause: Cause(in.Byte()), New: in.Byte() == 1, Delivered: in.Uvarint(), Began: int64(in.Uvarint()), Latest: int64(in.Uvarint()), Index: in.Uvarint()}
		ranges := in.Uvarint()
		ascends := r.IsZero() || r.losses[len(r.losses)-1].Cause < l.Cause
		if !l.Cause.Known() || !ascends || ranges == 0 || ranges > maxRanges {
			in.Fail()
			return
		}
		for range ranges {
			one := Range{First: in.Uvarint(), Last: in.Uvarint(), Count: in.Uvarint()}
			l.Ranges, l.Count = append(l.Ranges, one), l.Count+one.Count
		}
		r.losses = append(r.losses, l)
	}
}
