package machine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Whoever reads on with a filter does not look at all subjects again for each message.
func TestReadingOnWithAFilter(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	w.publishAll(s, "s.a.1", "s.b.1", "s.a.2", "s.c.2")
	next := func(from, want uint64) {
		if stored, _ := s.Next(from, "s.*.2"); stored.Seq != want {
			t.Errorf("next from %d: %d, want %d", from, stored.Seq, want)
		}
	}
	next(1, 3)
	expect(t, "allocations", testing.AllocsPerRun(10, func() { next(4, 4) }), 0)
	w.publishAll(s, "s.d.1", "s.d.2")
	next(5, 6)
	w.batch.DeleteMessage(s.Incarnation(), 6, false)
	w.apply()
	next(5, 0)
	w.publishAll(s, "s.e.2") // has the number of the subject that is gone
	next(5, 7)
}

// Nobody looks for messages of a subject where there are none.
func TestLookupsStayBetweenFirstAndLast(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	for seq := 1; seq <= 200; seq++ {
		subject := fmt.Sprint("s.other.", seq%4)
		switch seq {
		case 90, 95:
			subject = "s.early"
		case 110, 150:
			subject = "s.both"
		case 151:
			subject = "s.late"
		}
		w.batch.Publish(s.Incarnation(), []byte(subject), nil, nil)
	}
	w.apply()
	hide(s, 1, 88)
	hide(s, 121, 200)
	for from, want := range map[uint64]uint64{1: 90, 91: 95, 96: 0, 150: 0} {
		stored, _ := s.Next(from, "s.early")
		expect(t, fmt.Sprint("next from ", from), stored.Seq, want)
	}
	got, ok := s.LastOfEach([]string{"s.*"}, 115, 9)
	expect(t, "last of each", fmt.Sprint(got, ok), "[{95 s.early} {110 s.both}] true")
	_, ok = s.LastOfEach([]string{"s.*"}, 115, 1)
	expect(t, "last of more than one", ok, false)
}

// compareLookups asks the machine and its twin the questions of lookup.go.
func (p *pair) compareLookups(s *Stream, twin *twinStream) {
	p.t.Helper()
	lower := strings.ToLower(s.Name())
	from := twin.first + uint64(p.random.IntN(30)) - min(twin.first, 5)
	filter := []string{"", ">", lower + ".x", lower + ".y.>", lower + ".*.2", "nothing"}[p.random.IntN(6)]
	pending := slices.DeleteFunc(twin.sequences(filter), func(seq uint64) bool { return seq < from })
	expect(p.t, fmt.Sprintf("pending of %q from %d", filter, from), s.Pending(from, filter), uint64(len(pending)))

	pair := []string{lower + ".x", lower + ".y.>"}
	pending = slices.DeleteFunc(append(twin.sequences(pair[0]), twin.sequences(pair[1])...), func(seq uint64) bool { return seq < from })
	expect(p.t, fmt.Sprintf("pending of %q from %d", pair, from), s.Pending(from, pair...), uint64(len(pending)))

	filters := [][]string{{lower + ".>"}, {lower + ".x", lower + ".y.>"}, {lower + ".*.1", lower + ".*.*"}}[p.random.IntN(3)]
	upTo := twin.first + uint64(p.random.IntN(40))
	lastOf := make(map[string]uint64)
	for _, filter := range filters {
		for _, seq := range twin.sequences(filter) {
			if subject := twin.messages[seq].subject; seq <= upTo {
				lastOf[subject] = max(lastOf[subject], seq)
			}
		}
	}
	want := []LastOf{}
	for subject, seq := range lastOf {
		want = append(want, LastOf{Seq: seq, Subject: subject})
	}
	slices.SortFunc(want, func(a, b LastOf) int { return cmp.Compare(a.Seq, b.Seq) })
	most := 1 + p.random.IntN(8)
	got, ok := s.LastOfEach(filters, upTo, most)
	expect(p.t, "last of each is complete", ok, len(want) <= most)
	if ok {
		expect(p.t, fmt.Sprintf("last of each of %v up to %d", filters, upTo), fmt.Sprint(got), fmt.Sprint(want))
	}

	stamp := p.now - p.random.Int64N(3_000_000_000)
	at := twin.last + 1
	for _, seq := range twin.sequences("") {
		if twin.messages[seq].stamp >= stamp {
			at = seq
			break
		}
	}
	expect(p.t, "sequence at a time", s.SequenceAt(stamp), at)
}
