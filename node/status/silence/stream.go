package silence

import (
	"cmp"
	"slices"
	"time"

	"holdfast/node/machine"
)

// MaxNamed bounds the subjects that a Stream, a Change or a Mark has as examples.
const MaxNamed = 10

// Name names a stream. The account is as the NATS server names it.
type Name struct {
	Account string `json:"account"`
	Stream  string `json:"stream"`
}

// Stream has the silent subjects of a stream that expects regular messages. It never changes.
type Stream struct {
	Name
	Every  time.Duration
	Silent []machine.LastTime // in the order of the index
	Newest []machine.LastTime // at most MaxNamed, in the order of NewestFirst
	Oldest machine.LastTime
}

func newStream(name Name, every time.Duration, silent []machine.LastTime) *Stream {
	s := &Stream{Name: name, Every: every, Silent: silent, Newest: newest(silent)}
	if len(silent) > 0 {
		s.Oldest = slices.MaxFunc(silent, NewestFirst)
	}
	return s
}

// ShortStream is a stream whose limits remove messages before their subjects can count as silent.
type ShortStream struct {
	Name
	Every time.Duration
	Since int64 // the date of such a message, from the first sample that found one
}

// NewestFirst orders subjects by their last messages, and then by name.
func NewestFirst(a, b machine.LastTime) int {
	return cmp.Or(cmp.Compare(b.LogTime, a.LogTime), cmp.Compare(a.Subject, b.Subject))
}

func newest(all []machine.LastTime) []machine.LastTime {
	return slices.Clone(slices.SortedFunc(slices.Values(all), NewestFirst)[:min(len(all), MaxNamed)])
}

// FormatDate returns the date of a subject's last message for a text.
func FormatDate(last machine.LastTime) string {
	return time.Unix(0, last.Date).UTC().Format(time.DateTime) + " UTC"
}

// MaxMarks bounds the streams whose silences outlast a restart.
const MaxMarks = 90

// Mark is what a restart needs to know about a stream. It changes only with the silent subjects, so an idle node writes none.
type Mark struct {
	Name
	Every  time.Duration `json:"every"`
	Count  int           `json:"count"`
	Cutoff int64         `json:"cutoff"`
	// Named has some of the subjects. The index cannot tell that a subject was silent, if it returns before the first sample.
	Named []machine.LastTime `json:"named,omitempty"`
}

// Mark returns the mark of a stream that has silent subjects.
func (s *Stream) Mark() Mark {
	return Mark{Name: s.Name, Every: s.Every, Count: len(s.Silent), Cutoff: s.Newest[0].LogTime, Named: s.Newest}
}

// Reason says how the silence of a subject has changed.
type Reason int

// All reasons but the first end a silence.
const (
	FellSilent  Reason = iota
	Returned           // it has got a message
	Removed            // it has lost its last message
	NotExpected        // the stream's configuration has changed
	Unknown            // it was before the first sample of a run, and the Mark lacks the subject's name
)

// Change has the subjects of a stream that have changed for one reason between two samples.
type Change struct {
	Name
	Reason Reason
	Count  int
	// Named has the newest of them, each with the last message before its silence. It is empty for the reason Unknown.
	Named []machine.LastTime
	// Silent counts the stream's silent subjects after the change.
	Silent int
}
