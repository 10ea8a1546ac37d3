// Package declaredloss records the messages that the cluster has declared lost, until the operator clears
// the record. Its size is bounded: the totals are exact, and the names and sequences are a selection.
package declaredloss

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// The bounds are part of the meaning of an entry.
const (
	maxStreams      = 64
	maxRanges       = 64 // for each stream
	maxSubjects     = 16 // for each stream
	maxSubjectBytes = 256
)

// Report describes the losses since the operator last cleared them.
type Report struct {
	// Index is the log index of the latest loss. It is 0 if there is none.
	Index uint64
	// Messages and Copies are the totals, also of streams that are not listed.
	Messages, Copies uint64
	Streams          []Stream // the first 64 that lost something
}

// Stream describes the losses of one stream.
type Stream struct {
	Account, Name string
	Messages      uint64
	// Copies counts messages of this stream that were lost before another stream stored their
	// republished or delivered copy.
	Copies uint64
	// Sequences has at most 64 ranges, in ascending order. Incomplete says that further ones were lost.
	Sequences  []Range
	Incomplete bool
	// Outdated counts how often a subject lost its newest message and kept an older one. Subjects
	// has the first 16 of these, cut to 256 bytes.
	Outdated uint64
	Subjects []string
}

// Range is the sequences from First to Last, both included.
type Range struct{ First, Last uint64 }

// Record is the replicated state. The zero value is ready for use.
type Record struct {
	report  Report
	unsaved bool
}

// Report returns a copy of the record.
func (r *Record) Report() Report {
	report := r.report
	report.Streams = slices.Clone(report.Streams)
	for i := range report.Streams {
		s := &report.Streams[i]
		s.Sequences, s.Subjects = slices.Clone(s.Sequences), slices.Clone(s.Subjects)
	}
	return report
}

// AddMessage records a message that the entry at index has removed. Outdated is its subject if that
// has only older messages now, and otherwise "".
func (r *Record) AddMessage(index uint64, account, stream string, seq uint64, outdated string) {
	s := r.add(index, account, stream, seq)
	r.report.Messages++
	s.Messages++
	if outdated == "" {
		return
	}
	s.Outdated++
	if name := outdated[:min(len(outdated), maxSubjectBytes)]; len(s.Subjects) < maxSubjects && !slices.Contains(s.Subjects, name) {
		s.Subjects = append(s.Subjects, strings.Clone(name))
	}
}

// AddCopy records that another stream gets no copy of a message.
func (r *Record) AddCopy(index uint64, account, stream string, seq uint64) {
	r.add(index, account, stream, seq).Copies++
	r.report.Copies++
}

// add records a sequence and returns its stream, which is not kept if the list is full.
func (r *Record) add(index uint64, account, stream string, seq uint64) *Stream {
	r.report.Index, r.unsaved = index, true
	at := slices.IndexFunc(r.report.Streams, func(s Stream) bool { return s.Account == account && s.Name == stream })
	if at < 0 {
		if at = len(r.report.Streams); at == maxStreams {
			return &Stream{}
		}
		r.report.Streams = append(r.report.Streams, Stream{Account: account, Name: stream})
	}
	s := &r.report.Streams[at]
	s.addSequence(seq)
	return s
}

func (s *Stream) addSequence(seq uint64) {
	all := s.Sequences
	at, _ := slices.BinarySearchFunc(all, seq, func(r Range, seq uint64) int { return cmp.Compare(r.Last, seq) })
	follows, precedes := at > 0 && all[at-1].Last == seq-1, at < len(all) && all[at].First-1 == seq
	switch {
	case at < len(all) && all[at].First <= seq:
	case follows && precedes:
		all[at-1].Last = all[at].Last
		s.Sequences = slices.Delete(all, at, at+1)
	case follows:
		all[at-1].Last = seq
	case precedes:
		all[at].First = seq
	case len(all) < maxRanges:
		s.Sequences = slices.Insert(all, at, Range{seq, seq})
	default:
		s.Incomplete = true
	}
}

// Clear empties the record, unless it has a loss after the entry at index, which the operator has not seen.
func (r *Record) Clear(index uint64) {
	if r.report.Index != 0 && r.report.Index <= index {
		*r = Record{unsaved: true}
	}
}

// Append encodes the record. It appends nothing for an empty one.
func (r *Record) Append(dst []byte) []byte {
	if r.report.Index == 0 {
		return dst
	}
	dst = appendNumbers(dst, r.report.Index, r.report.Messages, r.report.Copies)
	for _, s := range r.report.Streams {
		incomplete := uint64(0)
		if s.Incomplete {
			incomplete = 1
		}
		dst = protocol.AppendText(protocol.AppendText(dst, s.Account), s.Name)
		dst = appendNumbers(dst, s.Messages, s.Copies, s.Outdated, incomplete, uint64(len(s.Sequences)), uint64(len(s.Subjects)))
		for _, one := range s.Sequences {
			dst = appendNumbers(dst, one.First, one.Last)
		}
		for _, subject := range s.Subjects {
			dst = protocol.AppendText(dst, subject)
		}
	}
	return dst
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

// Checkpoint saves the record if it has changed.
func (r *Record) Checkpoint(saved checkpoint.Object) {
	switch {
	case !r.unsaved:
	case r.report.Index == 0:
		saved.Delete(checkpoint.KeyLosses)
	default:
		saved.Put(checkpoint.KeyLosses, r.Append(nil))
	}
	r.unsaved = false
}

// Restore takes the record out of the sorted pairs of a checkpoint, and returns the other pairs.
func (r *Record) Restore(all []protocol.Pair) ([]protocol.Pair, error) {
	at := checkpoint.FindKind(all, checkpoint.KeyLosses)
	if at == len(all) || all[at].Key[0] != checkpoint.KeyLosses {
		return all, nil
	}
	in := protocol.Reader{Rest: all[at].Value}
	r.report = Report{Index: in.Uvarint(), Messages: in.Uvarint(), Copies: in.Uvarint()}
	for len(in.Rest) > 0 && !in.Failed() && len(r.report.Streams) < maxStreams {
		r.report.Streams = append(r.report.Streams, readStream(&in))
	}
	if err := in.Done("losses"); err != nil {
		return nil, fmt.Errorf("restore key %x: %w", all[at].Key, err)
	}
	return slices.Delete(all, at, at+1), nil
}

func readStream(in *protocol.Reader) Stream {
	text := func() string { return string(in.Bytes(in.Uvarint())) }
	s := Stream{Account: text(), Name: text(), Messages: in.Uvarint(), Copies: in.Uvarint(), Outdated: in.Uvarint(), Incomplete: in.Uvarint() == 1}
	ranges, subjects := in.Uvarint(), in.Uvarint()
	if ranges > maxRanges || subjects > maxSubjects {
		in.Fail()
		return s
	}
	for range ranges {
		s.Sequences = append(s.Sequences, Range{in.Uvarint(), in.Uvarint()})
	}
	for range subjects {
		s.Subjects = append(s.Subjects, text())
	}
	return s
}
