// Package watch keeps the last value of each topic that somebody watches in the console. One broker owns a Table.
//
// The rule: a watch has the last message of each subject that it selects, since it began, or it says that it is full.
//
// A watch is no subscription. It counts as no responder, draws no traffic from a hub, and writes nothing. It begins with the
// first Read, and ends when nobody reads it any more.
package watch

import (
	"errors"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/topictree"
)

// These bound a Table to about 12 MiB.
const (
	maxWatches       = 8
	maxWatchesOfUser = 4

	// MaxTopics and maxSubjectBytes bound the subjects of one watch.
	MaxTopics       = 1000
	maxSubjectBytes = 256 << 10
	// MaxPayloadBytes is how much of a payload is kept.
	MaxPayloadBytes = 1 << 10
)

// idleSeconds is how long a watch outlasts its last Read. A hidden tab reads nothing, and its user may just be sending a message.
const idleSeconds = 60

// ErrBusy says that other users have all watches.
var ErrBusy = errors.New("too many filters are being watched")

// Selection identifies a watch. It has the user's rights, so a forbidden topic neither takes a place nor makes the watch full.
type Selection struct {
	User    string
	Pattern string // see natsmap.Filter
	// Allow and Deny are the subscribe permissions of NATS. An empty Allow stands for all subjects.
	Allow, Deny []string
}

func (s *Selection) equals(other *Selection) bool {
	return s.User == other.User && s.Pattern == other.Pattern && slices.Equal(s.Allow, other.Allow) && slices.Equal(s.Deny, other.Deny)
}

// selects leaves out responses. Each has a subject of its own, so they would soon fill the watch.
func (s *Selection) selects(subject string) bool {
	matches := func(filter string) bool { return server.SubjectMatchesFilter(subject, filter) }
	return topictree.Matches(s.Pattern, subject) && !natsmap.IsInbox(subject) &&
		(len(s.Allow) == 0 || slices.ContainsFunc(s.Allow, matches)) && !slices.ContainsFunc(s.Deny, matches)
}

// Value is the last message on a subject.
type Value struct {
	Payload []byte // its beginning
	Size    int
	Retain  bool
	Time    int64 // the log's
}

// Watch is valid until the next call of its Table. Its readers must not change it.
type Watch struct {
	Values map[string]*Value // by subject
	IsFull bool              // it has left out a subject
	IsNew  bool              // the last Read has begun it

	selection    Selection
	subjectBytes int
	idleSeconds  int
}

// Table has the watches of one account at one member. The zero value is empty.
type Table struct {
	watches []*Watch // the one that was read last is at the end
}

// Read returns a watch, and begins it if necessary. A user at a bound gives up its own oldest watch, and never that of another.
func (t *Table) Read(s Selection) (*Watch, error) {
	if at := slices.IndexFunc(t.watches, func(w *Watch) bool { return w.selection.equals(&s) }); at >= 0 {
		w := t.watches[at]
		w.idleSeconds, w.IsNew = 0, false
		t.watches = append(slices.Delete(t.watches, at, at+1), w)
		return w, nil
	}
	var own []int
	for at, w := range t.watches {
		if w.selection.User == s.User {
			own = append(own, at)
		}
	}
	if len(own) == maxWatchesOfUser || len(t.watches) == maxWatches {
		if len(own) == 0 {
			return nil, ErrBusy
		}
		t.watches = slices.Delete(t.watches, own[0], own[0]+1)
	}
	w := &Watch{Values: map[string]*Value{}, IsNew: true, selection: s}
	t.watches = append(t.watches, w)
	return w, nil
}

// IsEmpty reports whether nobody watches, so that the caller can skip Note and its clock.
func (t *Table) IsEmpty() bool { return len(t.watches) == 0 }

// Note takes a published message, and copies what it keeps.
func (t *Table) Note(subject string, payload []byte, retain bool, now int64) {
	for _, w := range t.watches {
		if v := w.placeOf(subject); v != nil {
			*v = Value{Payload: append(v.Payload[:0], payload[:min(len(payload), MaxPayloadBytes)]...), Size: len(payload), Retain: retain, Time: now}
		}
	}
}

// placeOf returns nil if the watch does not take the subject. A full watch keeps its subjects, so that its rows stay in place.
func (w *Watch) placeOf(subject string) *Value {
	if v := w.Values[subject]; v != nil || !w.selection.selects(subject) {
		return v
	}
	if len(w.Values) == MaxTopics || w.subjectBytes+len(subject) > maxSubjectBytes {
		w.IsFull = true
		return nil
	}
	v := new(Value)
	w.Values[strings.Clone(subject)] = v
	w.subjectBytes += len(subject)
	return v
}

// PassSecond ends the watches that nobody reads.
func (t *Table) PassSecond() {
	for _, w := range t.watches {
		w.idleSeconds++
	}
	t.watches = slices.DeleteFunc(t.watches, func(w *Watch) bool { return w.idleSeconds > idleSeconds })
}
