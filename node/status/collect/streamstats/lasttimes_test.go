package streamstats

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/status/findings"
	"holdfast/node/status/silence"
)

func (s *state) visit(_ context.Context, f func(*machine.Machine)) error { f(s.Machine); return nil }

// expect creates or updates the stream READINGS.
func (s *state) expect(every time.Duration, except string) machine.Incarnation {
	config, refusal := machine.NormalizeStream(&server.StreamConfig{
		Name: "READINGS", Subjects: []string{"r.>"}, Storage: server.FileStorage,
		Metadata: map[string]string{machine.ExpectEveryKey: every.String(), machine.ExpectExceptKey: except},
	}, machine.Limits{}, false)
	if refusal != nil {
		s.t.Fatal(refusal)
	}
	if s.Stream(config.Name) == nil {
		s.apply(func(b *machine.Batch) { b.CreateStream(config) })
	} else {
		s.apply(func(b *machine.Batch) { b.UpdateStream(config) })
	}
	return s.Stream(config.Name).Incarnation()
}

// silenceModel knows only the rule of package silence.
type silenceModel struct {
	every        time.Duration
	except       string
	servingSince int64
	last         map[string]int64 // of the subjects with messages
	silent       map[string]int64 // the last message of each silent subject
}

// sample returns the changes as texts.
func (m *silenceModel) sample(at int64) (changes []string) {
	note := func(subject string, reason silence.Reason) {
		changes = append(changes, fmt.Sprint(subject, " ", reason))
	}
	isOverdue := func(subject string) bool { return subject != m.except && m.last[subject] <= at-int64(m.every) }
	hasServed := at-m.servingSince >= int64(min(m.every, 10*time.Minute))
	for subject, before := range m.silent {
		switch last, exists := m.last[subject]; {
		case !exists:
			note(subject, silence.Removed)
		case last > before:
			note(subject, silence.Returned)
		case !isOverdue(subject):
			note(subject, silence.NotExpected)
		default:
			continue
		}
		delete(m.silent, subject)
	}
	for subject, last := range m.last {
		if _, isSilent := m.silent[subject]; !isSilent && hasServed && isOverdue(subject) {
			m.silent[subject] = last
			note(subject, silence.FellSilent)
		}
	}
	slices.Sort(changes)
	return changes
}

// watchingMember has what a member keeps in RAM, and what its journal keeps.
type watchingMember struct {
	tracker *silence.Tracker // nil after a crash
	view    silence.View
	marks   []silence.Mark
}

// sample returns the silent subjects and the changes.
func (w *watchingMember) sample(s *state, wasAway bool, others ...silence.View) (silent map[string]int64, changes []string) {
	if w.tracker == nil {
		w.tracker = silence.NewTracker(SubjectIndex{s.visit}, w.marks, silence.LongStep)
	}
	r, err := w.tracker.Sample(s.now, wasAway, others)
	if err != nil {
		s.t.Fatal(err)
	}
	w.view, w.marks, silent = r.View, nil, map[string]int64{}
	for _, stream := range r.Streams {
		for _, last := range stream.Silent {
			silent[last.Subject], w.marks = last.LogTime, []silence.Mark{stream.Mark()}
		}
	}
	for _, c := range r.Changes {
		for _, last := range c.Named {
			changes = append(changes, fmt.Sprint(last.Subject, " ", c.Reason))
		}
		if c.Count != len(c.Named) {
			s.t.Fatalf("a change lacks names: %+v", c)
		}
	}
	slices.Sort(changes)
	return silent, changes
}

// The first member serves whenever the site does. The second comes and goes, and may lose its journal.
func TestEachSilenceBeginsAndEndsOnceWhateverRestarts(t *testing.T) {
	periods := []time.Duration{time.Minute, 5 * time.Minute, 25 * time.Minute}
	seen := map[byte]int{}
	for seed := range uint64(40) {
		random, s := rand.New(rand.NewPCG(seed, 0)), newState(t, 0, 0)
		s.now = time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).UnixNano()
		model := &silenceModel{every: periods[seed%3], last: map[string]int64{}, silent: map[string]int64{}}
		stream := s.expect(model.every, "")
		var first, second watchingMember
		wasAway, secondServed := true, false
		for step := range 1500 {
			subject := fmt.Sprint("r.", random.IntN(silence.MaxNamed))
			switch action := random.IntN(200); {
			case action < 40:
				s.apply(func(b *machine.Batch) { b.Publish(stream, []byte(subject), nil, nil) })
				last, _ := s.StreamOf(stream).LastTimeOf(subject)
				model.last[subject] = last.LogTime
			case action < 44:
				s.apply(func(b *machine.Batch) { b.PurgeStream(stream, server.JSApiStreamPurgeRequest{Subject: subject}) })
				delete(model.last, subject)
			case action < 45:
				s.apply(func(b *machine.Batch) { b.DeleteStream(stream) })
				stream = s.expect(model.every, model.except)
				clear(model.last)
			case action < 49 && !wasAway && s.now-model.servingSince > int64(silence.MaxGrace):
				model.every, model.except = periods[random.IntN(3)], subject
				s.expect(model.every, model.except)
			}
			if random.IntN(100) == 0 { // the site is down, and has not sampled the last action
				wasAway, secondServed = true, false
				s.now += random.Int64N(360) * int64(silence.LongStep)
				if random.IntN(2) == 0 && model.isAsConfigured(first.marks) {
					first.tracker = nil
				}
			}
			s.now += int64(silence.LongStep)
			if wasAway {
				model.servingSince = s.now
			}
			want := model.sample(s.now)
			silent, changes := first.sample(s, wasAway)
			if !maps.Equal(silent, model.silent) || !slices.Equal(changes, want) {
				t.Fatalf("seed %d, step %d: got %v and %q, want %v and %q", seed, step, silent, changes, model.silent, want)
			}
			for _, change := range want {
				seen[change[len(change)-1]]++
			}
			wasAway = false

			if leaves := random.IntN(30) == 0; leaves == secondServed {
				secondServed = false
				if random.IntN(20) == 0 {
					second.tracker = nil
				}
				if random.IntN(50) == 0 {
					second = watchingMember{}
				}
				continue
			}
			if !secondServed {
				want = nil
			}
			silent, changes = second.sample(s, !secondServed, first.view)
			if !maps.Equal(silent, model.silent) || !slices.Equal(changes, want) {
				t.Fatalf("seed %d, step %d: the second member has %v and %q, want %v and %q", seed, step, silent, changes, model.silent, want)
			}
			secondServed = true
		}
	}
	if len(seen) != int(silence.Unknown) {
		t.Errorf("the actions have caused only these changes: %v", seen)
	}
}

// isAsConfigured is false if a subject has lost its exception since the marks. A start cannot tell it from one that was silent.
func (m *silenceModel) isAsConfigured(marks []silence.Mark) bool {
	for subject, last := range m.last {
		if _, isSilent := m.silent[subject]; !isSilent && subject != m.except && len(marks) > 0 && last <= marks[0].Cutoff {
			return false
		}
	}
	return true
}

// fillReadings gives each of so many subjects a message.
func (s *state) fillReadings(stream machine.Incarnation, subjects int) {
	for from := 0; from < subjects; from += 500 {
		s.apply(func(b *machine.Batch) {
			for i := from; i < min(from+500, subjects); i++ {
				b.Publish(stream, fmt.Append(nil, "r.freezer", i, ".temperature"), nil, nil)
			}
		})
	}
}

func TestARestartCountsTheReturnsThatItCannotName(t *testing.T) {
	const subjects, back = 2*sliceSubjects + 1, 500
	s := newState(t, 0, 0)
	s.now = int64(time.Hour)
	stream := s.expect(time.Second, "")
	s.fillReadings(stream, subjects)
	sample := func(tracker *silence.Tracker, wasAway bool) *silence.Result {
		s.now += int64(time.Minute)
		r, err := tracker.Sample(s.now, wasAway, nil)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	tracker := silence.NewTracker(SubjectIndex{s.visit}, nil, silence.LongStep)
	sample(tracker, true)
	r := sample(tracker, false)
	if len(r.Changes) != 1 || r.Changes[0].Count != subjects || len(r.Changes[0].Named) != silence.MaxNamed || r.Next != s.now+int64(time.Second) {
		t.Fatalf("%+v", r.Changes)
	}
	s.fillReadings(stream, back)
	r = sample(silence.NewTracker(SubjectIndex{s.visit}, []silence.Mark{r.Streams[0].Mark()}, silence.LongStep), true)
	if c := r.Changes; len(c) != 1 || c[0].Reason != silence.Unknown || c[0].Count != back || c[0].Silent != subjects-back {
		t.Errorf("%+v", c)
	}
}

// BenchmarkSilentSubjects samples a stream with 100,000 subjects. A client waits for at most one slice.
func BenchmarkSilentSubjects(b *testing.B) {
	for name, every := range map[string]time.Duration{"none_silent": time.Hour, "all_silent": time.Second} {
		b.Run(name, func(b *testing.B) {
			s := newState(b, 0, 0)
			s.now = int64(24 * time.Hour)
			s.fillReadings(s.expect(every, "r.*.alarm r.retired.>"), 100_000)
			var slice []time.Duration
			tracker := silence.NewTracker(SubjectIndex{func(ctx context.Context, visit func(*machine.Machine)) error {
				begin := time.Now()
				defer func() { slice = append(slice, time.Since(begin)) }()
				return s.visit(ctx, visit)
			}}, nil, silence.LongStep)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := tracker.Sample(s.now+int64(time.Minute), false, nil); err != nil {
					b.Fatal(err)
				}
			}
			slices.Sort(slice)
			b.ReportMetric(float64(slice[len(slice)/2].Microseconds()), "median-µs/slice")
			b.ReportMetric(float64(slice[len(slice)*99/100].Microseconds()), "p99-µs/slice")
		})
	}
}

// The rule: a sender that stops is reported as silent, or its stream is reported as too short. A stream that keeps enough is not.
func TestAFullStreamHidesNoSilence(t *testing.T) {
	const every, steps = time.Minute, 30
	outcomes := map[string]int{}
	for seed := range uint64(200) {
		random, s := rand.New(rand.NewPCG(seed, 0)), newState(t, 0, 0)
		s.now = time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).UnixNano()
		config := server.StreamConfig{Name: "R", Subjects: []string{"r.>"}, Metadata: map[string]string{machine.ExpectEveryKey: "1m"}}
		if size := 1 + random.Int64N(100); seed%2 == 0 {
			config.MaxMsgs = size
		} else {
			config.MaxBytes = 200 + 100*size
		}
		normal, _ := machine.NormalizeStream(&config, machine.Limits{}, false)
		stream := s.apply(func(b *machine.Batch) { b.CreateStream(normal) }).Stream
		var arrivals []int64
		publish := func(subject string) {
			s.apply(func(b *machine.Batch) {
				b.Publish(stream.Incarnation(), []byte(subject), nil, make([]byte, random.IntN(100)))
			})
			arrivals = append(arrivals, stream.LogTime(stream.LastSeq()))
		}
		tracker, reported := silence.NewTracker(SubjectIndex{s.visit}, nil, silence.LongStep), map[string]int{}
		publish("r.dead")
		for step := range steps {
			for range 1 + random.IntN(10) {
				publish("r.busy")
			}
			r, err := tracker.Sample(s.now, step == 0, nil)
			if err != nil {
				t.Fatal(err)
			}
			maps.Copy(reported, findings.OfSilentSubjects(r).Counts)
			removed := stream.State().FirstSeq - 1
			if isShort := removed > 0 && s.now-arrivals[removed-1] < int64(every+silence.LongStep); isShort != (len(r.Short) > 0) {
				t.Fatalf("seed %d, step %d: got %+v", seed, step, r.Short)
			}
			s.now += int64(silence.LongStep)
		}
		outcomes[fmt.Sprint(slices.Sorted(maps.Keys(reported)))]++
	}
	if outcomes["[]"] > 0 || outcomes["[short_history]"] == 0 || outcomes["[silent_subjects]"] == 0 {
		t.Errorf("the findings of the runs: %v", outcomes)
	}
}
