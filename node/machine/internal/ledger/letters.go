package ledger

import (
	"cmp"
	"encoding/binary"
	"slices"

	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// Origin names the consumer that has given a dead letter up, and the subject under which the letter is stored. It is
// zero if they are unknown.
type Origin struct{ Stream, Consumer, Subject string }

// Letters knows which of a stream's messages are dead letters, and whose. The zero value is empty.
type Letters struct {
	runs []run // ascending
	// The other fields follow from runs. An Origin with only a Subject, or without one, has the sum over the rest.
	counts map[Origin]uint64
	total  uint64
	// unknown is the part of total with a zero Origin. It is not in counts.
	unknown uint64
}

// run is a range of sequences that were all letters of one origin. So many of them are still live.
type run struct {
	first, last, live uint64
	origin            Origin
}

// Add notes that a message is a letter. It must be newer than all other letters.
func (l *Letters) Add(seq uint64, from Origin) {
	end := len(l.runs) - 1
	if end >= 0 && l.runs[end].last+1 == seq && l.runs[end].origin == from {
		l.runs[end].last++
		l.runs[end].live++
	} else {
		l.runs = append(l.runs, run{seq, seq, 1, from})
	}
	l.count(from, 1)
}

// Remove notes the removal of a live message, and reports whether it was a letter.
func (l *Letters) Remove(seq uint64) bool {
	at, _ := slices.BinarySearchFunc(l.runs, seq, func(r run, seq uint64) int { return cmp.Compare(r.last, seq) })
	if at == len(l.runs) || l.runs[at].first > seq {
		return false
	}
	l.count(l.runs[at].origin, -1)
	l.runs[at].live--
	switch {
	case l.runs[at].live > 0:
	case l.total == 0:
		*l = Letters{}
	case at == 0: // the usual case must not move the others
		l.runs = l.runs[1:]
	default:
		l.runs = slices.Delete(l.runs, at, at+1)
	}
	return true
}

func (l *Letters) count(from Origin, delta int64) {
	l.total += uint64(delta)
	if from == (Origin{}) {
		l.unknown += uint64(delta)
		return
	}
	for _, key := range [...]Origin{{Stream: from.Stream, Consumer: from.Consumer}, {Subject: from.Subject}} {
		ram.SetIn(&l.counts, key, l.counts[key]+uint64(delta))
		if l.counts[key] == 0 {
			delete(l.counts, key)
		}
	}
}

// Count returns the number of all letters.
func (l *Letters) Count() uint64 { return l.total }

// WithOrigin returns the number of the letters whose origin is known.
func (l *Letters) WithOrigin() uint64 { return l.total - l.unknown }

// OfConsumer returns the number of a consumer's letters.
func (l *Letters) OfConsumer(stream, consumer string) uint64 {
	return l.counts[Origin{Stream: stream, Consumer: consumer}]
}

// OfSubject returns the number of the letters with a subject.
func (l *Letters) OfSubject(subject string) uint64 { return l.counts[Origin{Subject: subject}] }

// Consumers yields each consumer that has letters with their number, in no order.
func (l *Letters) Consumers(yield func(Origin, uint64) bool) {
	for from, count := range l.counts {
		if from.Consumer != "" && !yield(from, count) {
			return
		}
	}
}

func (l *Letters) memory() int64 {
	const runBytes, countBytes = 72, 160
	return int64(cap(l.runs)*runBytes + len(l.counts)*countBytes)
}

// append gives each origin a number, and writes its names only with its first run.
func (l *Letters) append(dst []byte) []byte {
	numbers, previous := map[Origin]int{}, uint64(0)
	for _, r := range l.runs {
		number, known := numbers[r.origin]
		if !known {
			number = len(numbers)
			numbers[r.origin] = number
		}
		for _, n := range [...]uint64{r.first - previous, r.last - r.first, r.live, uint64(number)} {
			dst = binary.AppendUvarint(dst, n)
		}
		if !known {
			dst = protocol.AppendText(protocol.AppendText(protocol.AppendText(dst, r.origin.Stream), r.origin.Consumer), r.origin.Subject)
		}
		previous = r.last
	}
	return dst
}

// restore reads the rest of in.
func (l *Letters) restore(in *protocol.Reader) {
	var origins []Origin
	for previous := uint64(0); len(in.Rest) > 0 && !in.Failed(); {
		first := previous + in.Uvarint()
		last, live, number := first+in.Uvarint(), in.Uvarint(), in.Uvarint()
		if number == uint64(len(origins)) {
			origins = append(origins, Origin{readText(in), readText(in), readText(in)})
		}
		if first <= previous || last < first || live == 0 || number >= uint64(len(origins)) {
			in.Fail()
			return
		}
		l.runs, previous = append(l.runs, run{first, last, live, origins[number]}), last
		l.count(origins[number], int64(live))
	}
}
