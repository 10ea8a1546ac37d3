package journal

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"
	"unicode/utf8"

	"holdfast/node/machine"
	"holdfast/node/status/events"
	"holdfast/node/status/silence"
)

const (
	// More than silence.MaxNamed subjects of a stream that change alike within floodWindow are a flood.
	floodWindow = time.Minute
	// maxMarkBytes leaves space in a slot for the rest of the record, and for its seal.
	maxMarkBytes = 750
)

// mark is the record of a stream's silent subjects. One with the count 0 is free for another stream.
type mark struct {
	silence.Mark
	stored
}

// marks has at most silence.MaxMarks records.
type marks struct {
	all []*mark
	// repeats counts the changes since the last pause of repeatWindow.
	repeats   int
	changedAt time.Duration
}

// SilenceMarks returns the marks of the last run, or false if the journal has not read its file yet.
func (j *Journal) SilenceMarks() (all []silence.Mark, isLoaded bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, m := range j.book.marks.all {
		if m.Count > 0 {
			all = append(all, m.Mark)
		}
	}
	return all, j.isLoaded
}

// NoteSilences records the changes of a sample, and its marks.
func (j *Journal) NoteSilences(r *silence.Result) {
	j.lock()
	defer j.mu.Unlock()
	if j.isClosing {
		return
	}
	j.book.floods.forgetOld(j.book.now.Up)
	for _, change := range r.Changes {
		j.book.addSilenceChange(change)
	}
	j.book.marks.follow(r.Streams, j.book.now.Up)
}

// silenceEvents has, for each reason, the kind of event and what it says of one subject and of many.
var silenceEvents = map[silence.Reason]struct{ kind, one, many string }{
	silence.FellSilent: {events.SubjectSilent, "has fallen silent; its last message arrived at", "have fallen silent"},
	silence.Returned:   {events.SubjectReturned, "has returned; nothing had arrived since", "have returned"},
	silence.Removed: {events.SilenceEnded, "no longer counts as silent, because its last message was removed; that message arrived at",
		"no longer count as silent, because their last messages were removed"},
	silence.NotExpected: {events.SilenceEnded, "no longer counts as silent, because the stream's configuration has changed; its last message arrived at",
		"no longer count as silent, because the stream's configuration has changed"},
	silence.Unknown: {kind: events.SilenceEnded, many: "no longer count as silent since the restart"},
}

func (b *book) addSilenceChange(c silence.Change) {
	event := silenceEvents[c.Reason]
	stream := fmt.Sprintf("stream %q of account %s", c.Stream, c.Account)
	flood := key{Kind: event.kind, Account: c.Account, Subject: hashOf(fmt.Sprint(c.Stream, " ", c.Reason))}
	keyOfOne := func(last machine.LastTime) key {
		return key{Kind: flood.Kind, Account: flood.Account, Subject: flood.Subject + hashOf(last.Subject)}
	}
	changed := b.floods.add(flood, c, b.now.Up)
	textOfOne := func(last machine.LastTime) string {
		return fmt.Sprintf("subject %.150q of %s %s %s", last.Subject, stream, event.one, silence.FormatDate(last))
	}
	isNamed := c.Count == len(c.Named)
	if isNamed && changed <= silence.MaxNamed {
		for _, last := range slices.Backward(c.Named) {
			b.add(b.occurrence(keyOfOne(last), textOfOne(last)))
		}
		return
	}
	text := fmt.Sprintf("several subjects of %s %s", stream, event.many) // the line has the count of the whole flood
	earlier := b.lineOfFlood(flood)
	isShared := earlier != nil || c.Count > 1
	switch {
	case !isShared && isNamed:
		text = textOfOne(c.Named[0])
	case !isShared:
		text = fmt.Sprintf("a subject of %s no longer counts as silent since the restart", stream)
	case len(c.Named) > 0:
		text += fmt.Sprintf(", such as %.150q", c.Named[0].Subject)
	}
	l := b.occurrence(flood, fmt.Sprintf("%s; silent now: %d", text, c.Silent))
	if earlier != nil {
		earlier.Count, earlier.Last, earlier.Text, earlier.isSaved = earlier.Count+c.Count, l.Last, l.Text, false
		return
	}
	l.Count = c.Count
	b.add(l)
}

// lineOfFlood returns the line of a flood that has grown within floodWindow, or nil.
func (b *book) lineOfFlood(flood key) *line {
	for _, l := range slices.Backward(b.lines) {
		if l.key != flood {
			continue
		}
		if age, isKnown := b.between(l.Last, b.now); isKnown && age <= floodWindow {
			return l
		}
	}
	return nil
}

// isAboutSilence reports whether a line is one of this file. Those are never repetitions, because each silence has its own length.
func (l *line) isAboutSilence() bool {
	return l.Kind == events.SubjectSilent || l.Kind == events.SubjectReturned || l.Kind == events.SilenceEnded
}

// floods has the changes of the last floodWindow, by the key of the flood that they would form.
type floods map[key][]recentChange

type recentChange struct {
	silence.Change
	at time.Duration // uptime
}

func (f floods) forgetOld(now time.Duration) {
	for k, changes := range f {
		f[k] = slices.DeleteFunc(changes, func(c recentChange) bool { return now-c.at > floodWindow })
		if len(f[k]) == 0 {
			delete(f, k)
		}
	}
}

// add returns how many subjects have changed alike. A named subject counts once, so one that flaps hides no other.
func (f floods) add(k key, c silence.Change, now time.Duration) (subjects int) {
	f[k] = append(f[k], recentChange{c, now})
	named := map[string]bool{}
	for _, recent := range f[k] {
		subjects += recent.Count - len(recent.Named)
		for _, last := range recent.Named {
			named[last.Subject] = true
		}
	}
	return subjects + len(named)
}

// follow makes the records those of the streams. A stream keeps its record while it has silent subjects.
func (ms *marks) follow(streams []*silence.Stream, now time.Duration) {
	streams = slices.DeleteFunc(slices.Clone(streams), func(s *silence.Stream) bool { return len(s.Silent) == 0 })
	for _, m := range ms.all {
		at := slices.IndexFunc(streams, func(s *silence.Stream) bool { return s.Name == m.Name })
		if at < 0 {
			ms.set(m, silence.Mark{Name: m.Name}, now)
			continue
		}
		ms.set(m, fitted(streams[at].Mark()), now)
		streams = slices.Delete(streams, at, at+1)
	}
	for _, s := range streams {
		free := slices.IndexFunc(ms.all, func(m *mark) bool { return m.Count == 0 })
		if free < 0 && len(ms.all) == silence.MaxMarks {
			return
		}
		if free < 0 {
			free, ms.all = len(ms.all), append(ms.all, &mark{})
		}
		ms.set(ms.all[free], fitted(s.Mark()), now)
	}
}

func (ms *marks) set(m *mark, value silence.Mark, now time.Duration) {
	if reflect.DeepEqual(m.Mark, value) {
		return
	}
	if now-ms.changedAt > repeatWindow {
		ms.repeats = 0
	}
	m.Mark, m.isSaved = value, false
	ms.repeats, ms.changedAt = ms.repeats+1, now
}

// load takes the records of the file, the oldest first.
func (ms *marks) load(m *mark) {
	ms.all = append(slices.DeleteFunc(ms.all, func(old *mark) bool { return old.Name == m.Name }), m)
	ms.all = ms.all[max(len(ms.all)-silence.MaxMarks, 0):]
}

// fitted leaves out the names that JSON would change, and those for which a slot has no space.
func fitted(m silence.Mark) silence.Mark {
	named := m.Named
	m.Named = nil
	for _, last := range named {
		longer := m
		longer.Named = append(slices.Clip(m.Named), last)
		body, _ := json.Marshal(longer) // of strings and numbers
		if len(body) <= maxMarkBytes && utf8.ValidString(last.Subject) {
			m = longer
		}
	}
	return m
}
