package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/subjecttable"
	"holdfast/node/machine/internal/wildcard"
)

// look finds the subjects that a filter covers by a look at each.
func look(t *subjecttable.Table, filter string) (names []string) {
	for id := range uint32(t.IDs()) {
		if t.Count(id) > 0 && wildcard.Covers(filter, t.Name(id)) {
			names = append(names, t.Name(id))
		}
	}
	slices.Sort(names)
	return names
}

// A stream finds the same subjects by their heads, while subjects come and go, as without.
func TestHeadsFindWhatALookFinds(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 7))
		w := newWorld(t)
		s := w.stream("S", func(c *server.StreamConfig) { c.Subjects, c.NoAck, c.MaxMsgsPer = []string{">"}, true, 1 })
		tokens := []string{"a", "b", "aa", "a-b", "a/b", "A", "zz"} // "-" is below the dot, "/" above
		subject := func(wild bool) string {
			parts := make([]string, 1+r.IntN(3))
			for i := range parts {
				if parts[i] = tokens[r.IntN(len(tokens))]; wild && r.IntN(3) == 0 {
					parts[i] = wildcard.AnyToken
				}
			}
			if seed%2 == 0 {
				parts = append([]string{"in", "common"}, parts...)
			}
			if wild && r.IntN(3) == 0 {
				parts = append(parts, wildcard.AnyTail)
			}
			return strings.Join(parts, ".")
		}
		for round := range 400 {
			for range r.IntN(12) {
				if stored := s.messages.Count(); r.IntN(5) < 2 && stored > 0 {
					seq, _ := s.messages.Index().Next(s.messages.FirstSeq() + r.Uint64N(s.messages.LastSeq()-s.messages.FirstSeq()+1))
					w.batch.DeleteMessage(s.incarnation, seq, false)
				} else {
					w.batch.Publish(s.incarnation, []byte(subject(false)), nil, nil)
				}
			}
			if r.IntN(100) == 0 {
				w.batch.PurgeStream(s.incarnation, server.JSApiStreamPurgeRequest{})
			}
			w.apply()
			filter := subject(true)
			want := look(s.messages.Subjects(), filter)
			var got []string
			if head := wildcard.LiteralPrefix(filter); head != "" && head != filter {
				for id := range s.messages.Subjects().WithPrefix(head) {
					if name := s.messages.Subjects().Name(id); wildcard.Covers(filter, name) {
						got = append(got, name)
					}
				}
				slices.Sort(got)
				if !slices.Equal(got, want) {
					t.Fatalf("seed %d, round %d: the head of %s leads to %q, want %q", seed, round, filter, got, want)
				}
			}
			got = nil
			for id := range s.messages.Subjects().Matching([]string{filter}).All() {
				got = append(got, s.messages.Subjects().Name(id))
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, round %d: %s matches %q, want %q", seed, round, filter, got, want)
			}
			got = nil
			for _, c := range s.Subjects(filter) {
				got = append(got, c.Subject)
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d, round %d: subjects of %s: %q, want %q", seed, round, filter, got, want)
			}
			all, _ := s.SubjectPage(filter, 0, len(want))
			offset, most := r.IntN(len(want)+2), r.IntN(4)
			page, total := s.SubjectPage(filter, offset, most)
			if part := all[min(offset, len(all)):min(offset+most, len(all))]; total != len(want) || !slices.Equal(page, part) {
				t.Fatalf("seed %d, round %d: %d subjects of %s from %d on: %v of %d, want %v of %d", seed, round, most, filter, offset, page, total, part, len(want))
			}
		}
	}
}

// A large stream finds the subjects of a filter by its head, not by a look at everything,
// until nobody asks any more.
func TestLargeStreamsFindSubjectsByTheirHeads(t *testing.T) {
	const subjects = 5000 // enough
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.Subjects = []string{"s.>"} })
	for i := range subjects {
		w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d.%d", i%100, i), nil, nil)
	}
	w.apply()
	s.Last("s.>")
	s.Last("s.7.7")
	s.SubjectPage("s.>", 100, 100)
	expect(t, "heads for filters that need none", prefixIndexes(s), 0)
	for filter, want := range map[string]int{"s.7.*": subjects / 100, "s.700.*": 0, "*.7.*": subjects, "s.*.8": subjects} {
		found := 0
		expect(t, "subjects that are looked at for "+filter, s.messages.Subjects().EachCovered(filter, subjects, func(uint32) { found++ }), want)
		expect(t, "subjects that "+filter+" covers", found, len(look(s.messages.Subjects(), filter)))
		if want > 0 {
			expect(t, "looks for "+filter+" when fewer are allowed", s.messages.Subjects().EachCovered(filter, want-1, func(uint32) {}), want)
		}
	}
	deep := strings.Repeat("x.", subjecttable.MaxPrefixTokens+5)
	s.messages.Subjects().EachCovered(deep+"*", subjects, func(uint32) {})
	expect(t, "lengths of heads", prefixIndexes(s), 2) // all subjects have the head "s."

	for range subjecttable.PrefixIdleSeconds {
		w.machine.ForgetHeads()
	}
	s.SubjectPage("s.7.*", 0, 1)
	w.machine.ForgetHeads()
	expect(t, "lengths of heads that are asked for", prefixIndexes(s), 1)
	for range subjecttable.PrefixIdleSeconds {
		w.machine.ForgetHeads()
	}
	expect(t, "lengths of heads that nobody asks for", prefixIndexes(s)+peek(w.machine, "shared.Prefixes.tables").Len(), 0)
}

// A machine that is restored finds the subjects of all consumers with one look at each subject.
func TestRestoringManyFiltersLooksAtTheSubjectsOnce(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	for i := range 10 * subjecttable.ScannedSubjects {
		w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d.%d", i%100, i), nil, nil)
	}
	w.apply()
	for i := range 20 {
		w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubjects: []string{fmt.Sprintf("s.%d.*", i), fmt.Sprintf("*.*.%d", i)}})
	}
	w.consumer(s, server.ConsumerConfig{Durable: "all", FilterSubject: "s.>"})
	again := w.restored().Stream("S")
	expect(t, "looks for single filters", prefixIndexes(again), 0)
	for _, c := range again.consumers.all {
		expect(t, "subjects of "+c.name, fmt.Sprint(slices.Collect(c.position.Matches().All())), fmt.Sprint(slices.Collect(s.Consumer(c.name).position.Matches().All())))
	}
}
