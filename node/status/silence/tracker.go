package silence

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"holdfast/node/machine"
)

const (
	// MaxGrace is the longest time that senders get to return after a start or an outage.
	MaxGrace = 10 * time.Minute
	// MinOutage is the shortest time without service that counts as an outage. An election takes less.
	MinOutage = 3 * time.Second

	// Samples are LongStep apart, or ShortStep while a stream has a period below shortPeriod.
	ShortStep, LongStep = time.Second, 10 * time.Second
	shortPeriod         = time.Minute

	// noCutoff is before every message.
	noCutoff = math.MinInt64
)

// Source is a stream in the state.
type Source struct {
	Name
	ID machine.Incarnation
	// Expectation is zero unless the stream expects regular messages.
	machine.Expectation
	Displaced machine.LastTime // see machine.Stream.Displaced
}

// Index reads the state. It finds no message in a stream that is gone.
type Index interface {
	Streams() ([]Source, error)
	// LastTimes returns the subjects whose last message is not later than cutoff. Their order is stable. There are about so many.
	LastTimes(stream machine.Incarnation, cutoff int64, about int) ([]machine.LastTime, error)
	// Renew returns the present value for each of the subjects, or the zero value for one without a message.
	Renew(stream machine.Incarnation, subjects []machine.LastTime) ([]machine.LastTime, error)
}

// View is what a member tells the others about its last sample. Its times are those of the log.
type View struct {
	At           int64 `json:"at"`
	ServingSince int64 `json:"serving_since"`
	// Held has the marks without their names, until the longest grace has ended.
	Held []Mark `json:"held,omitempty"`
}

// cutoff returns the time at or before which a last message makes its subject silent. Held is that of the stream's mark.
func (v *View) cutoff(every time.Duration, held int64) int64 {
	overdue := v.At - int64(every)
	if v.At-v.ServingSince < int64(min(every, MaxGrace)) {
		return min(overdue, held)
	}
	return overdue
}

// Result is that of one sample.
type Result struct {
	Streams []*Stream // all that expect regular messages, by account and name
	Changes []Change
	Short   []ShortStream
	View    View
	// Next is the time of the log at which the next sample is due.
	Next int64
}

// Tracker compares the samples of one member. One goroutine at a time may use it.
type Tracker struct {
	index   Index
	maxStep time.Duration
	view    View
	tracks  map[Name]track
	short   []ShortStream
}

// track is what is known of a stream's silent subjects before a sample.
type track struct {
	stream *Stream // nil unless the track is from this member's last sample
	every  time.Duration
	cutoff int64
	named  []machine.LastTime
	// unnamed counts the further subjects of a mark.
	unnamed int
}

// NewTracker returns a Tracker that goes on from the marks of the last run. It samples at least once in maxStep, if that is
// between ShortStep and LongStep.
func NewTracker(index Index, marks []Mark, maxStep time.Duration) *Tracker {
	t := &Tracker{index: index, maxStep: min(max(maxStep, ShortStep), LongStep), tracks: map[Name]track{}}
	for _, m := range marks {
		t.tracks[m.Name] = track{every: m.Every, cutoff: m.Cutoff, named: m.Named, unnamed: m.Count - len(m.Named)}
	}
	return t
}

// Sample reads the state at a time of the log. The member must serve, and its state must be current. WasAway is true for the
// first sample after a start or an outage. Others has the views of the other members that serve. An error changes nothing.
func (t *Tracker) Sample(now int64, wasAway bool, others []View) (*Result, error) {
	sources, err := t.index.Streams()
	if err != nil {
		return nil, err
	}
	slices.SortFunc(sources, func(a, b Source) int { return compareNames(a.Name, b.Name) })
	step := int64(t.step(sources))
	r := &Result{View: View{At: now - now%step, ServingSince: min(t.view.ServingSince, now)}, Next: now - now%step + step}
	before := t.tracks
	if wasAway {
		r.View.ServingSince = now
		if witness, exists := witnessOf(others, now); exists {
			r.View.ServingSince = witness.ServingSince
			before = t.adopt(witness, sources)
		}
	}
	// A cutoff must not go back with a longer step, or with a small correction of the clock.
	r.View.At = max(r.View.At, min(t.view.At, now+int64(ShortStep)))

	tracks, gone := map[Name]track{}, maps.Clone(before)
	for _, source := range sources {
		known, isKnown := before[source.Name]
		delete(gone, source.Name)
		if !isKnown && source.Every == 0 {
			continue
		}
		if !isKnown {
			known.cutoff = noCutoff
		}
		stream, err := t.follow(r, source, known)
		if err != nil {
			return nil, err
		}
		if source.Every > 0 {
			tracks[source.Name] = r.add(stream)
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(gone), compareNames) {
		r.note(&Stream{Name: name}, Removed, gone[name].named, gone[name].unnamed)
	}
	r.Short = t.findShort(sources, r.View.At-step)
	t.view, t.tracks, t.short = r.View, tracks, r.Short
	return r, nil
}

// findShort returns the streams that have displaced a message which was not overdue at the time of the previous sample.
// If that was the last message of its subject, no sample sees the silence.
func (t *Tracker) findShort(sources []Source, previous int64) (all []ShortStream) {
	for _, source := range sources {
		if source.Every == 0 || source.Displaced.LogTime == 0 || source.Displaced.LogTime <= previous-int64(source.Every) {
			continue
		}
		short := ShortStream{Name: source.Name, Every: source.Every, Since: source.Displaced.Date}
		if at := slices.IndexFunc(t.short, func(s ShortStream) bool { return s.Name == source.Name }); at >= 0 {
			short.Since = t.short[at].Since
		}
		all = append(all, short)
	}
	return all
}

func compareNames(a, b Name) int {
	return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Stream, b.Stream))
}

func (t *Tracker) step(sources []Source) time.Duration {
	if slices.ContainsFunc(sources, func(s Source) bool { return s.Every > 0 && s.Every < shortPeriod }) {
		return ShortStep
	}
	return t.maxStep
}

// witnessOf returns the view of the member that has served for the longest time. An old view proves no service since then.
func witnessOf(views []View, now int64) (witness View, exists bool) {
	for _, v := range views {
		if now-v.At <= int64(LongStep+MinOutage) && (!exists || v.ServingSince < witness.ServingSince) {
			witness, exists = v, true
		}
	}
	return witness, exists
}

// adopt returns tracks from which no change follows that the witness has reported.
func (t *Tracker) adopt(witness View, sources []Source) map[Name]track {
	if witness.At <= t.view.At { // this member has missed no sample
		return t.tracks
	}
	held := map[Name]int64{}
	for _, m := range witness.Held {
		held[m.Name] = m.Cutoff
	}
	tracks := map[Name]track{}
	for _, source := range sources {
		if source.Every == 0 {
			continue
		}
		cutoff, isHeld := held[source.Name]
		if !isHeld {
			cutoff = noCutoff
		}
		if own := t.tracks[source.Name]; own.every == source.Every { // the witness may have lost its marks
			cutoff = max(cutoff, own.cutoff)
		}
		tracks[source.Name] = track{cutoff: witness.cutoff(source.Every, cutoff)}
	}
	return tracks
}

// follow reads the silent subjects of a stream, and adds their changes to the result.
func (t *Tracker) follow(r *Result, source Source, known track) (*Stream, error) {
	var silent []machine.LastTime
	if cutoff := r.View.cutoff(source.Every, known.cutoff); source.Every > 0 && cutoff != noCutoff {
		overdue, err := t.index.LastTimes(source.ID, cutoff, len(known.named))
		if err != nil {
			return nil, err
		}
		silent = slices.DeleteFunc(overdue, func(last machine.LastTime) bool { return source.IsExcepted(last.Subject) })
	}
	if s := known.stream; s != nil && s.Every == source.Every && slices.Equal(s.Silent, silent) {
		return s, nil
	}
	stream := newStream(source.Name, source.Every, silent)
	fallen, ended, unnamed := known.compare(silent)
	present, err := t.index.Renew(source.ID, ended)
	if err != nil {
		return nil, err
	}
	byReason := map[Reason][]machine.LastTime{FellSilent: fallen}
	for i, last := range ended {
		reason := NotExpected
		switch {
		case present[i].Subject == "":
			reason = Removed
		case present[i].LogTime > last.LogTime:
			reason = Returned
		}
		byReason[reason] = append(byReason[reason], last)
	}
	for reason := range Unknown {
		r.note(stream, reason, byReason[reason], 0)
	}
	r.note(stream, Unknown, nil, unnamed)
	return stream, nil
}

// compare returns the subjects that have fallen silent, and those that are no longer silent. It can only count the unnamed ones.
func (known track) compare(silent []machine.LastTime) (fallen, ended []machine.LastTime, unnamed int) {
	isLeft := make(map[string]bool, len(known.named))
	for _, last := range known.named {
		isLeft[last.Subject] = true
	}
	unnamed = known.unnamed
	for _, last := range silent {
		switch {
		case isLeft[last.Subject]:
			delete(isLeft, last.Subject)
		case known.stream == nil && last.LogTime <= known.cutoff: // an earlier run or another member has reported it
			unnamed--
		default:
			fallen = append(fallen, last)
		}
	}
	for _, last := range known.named {
		if isLeft[last.Subject] {
			ended = append(ended, last)
		}
	}
	return fallen, ended, max(unnamed, 0)
}

func (r *Result) note(s *Stream, reason Reason, subjects []machine.LastTime, unnamed int) {
	if count := len(subjects) + unnamed; count > 0 {
		r.Changes = append(r.Changes, Change{Name: s.Name, Reason: reason, Count: count, Named: newest(subjects), Silent: len(s.Silent)})
	}
}

// add lists a stream, and returns its track for the next sample.
func (r *Result) add(s *Stream) track {
	r.Streams = append(r.Streams, s)
	if len(s.Silent) == 0 {
		return track{stream: s, every: s.Every, cutoff: noCutoff}
	}
	mark := s.Mark()
	if r.View.At-r.View.ServingSince < int64(MaxGrace) && len(r.View.Held) < MaxMarks {
		mark.Named = nil
		r.View.Held = append(r.View.Held, mark)
	}
	return track{stream: s, every: s.Every, cutoff: mark.Cutoff, named: s.Silent}
}
