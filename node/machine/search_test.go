package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/msgstore"
	"holdfast/node/machine/internal/wildcard"
)

// covered finds the messages that the filters cover by a look at each, and their sorted subjects.
func covered(s *Stream, filters []string) (sequences []uint64, subjects []string) {
	s.messages.Index().Each(func(seq uint64, r *msgindex.Record) bool {
		if name := s.messages.Subjects().Name(r.Subject); wildcard.CoversAny(filters, name) {
			sequences, subjects = append(sequences, seq), append(subjects, name)
		}
		return true
	})
	slices.Sort(subjects)
	return sequences, slices.Compact(subjects)
}

// Whatever was asked and changed before, a lookup has the result of a look at each message.
func TestLookupsFindWhatALookAtEachMessageFinds(t *testing.T) {
	asked := [][]string{
		{"s.*.k0"}, {"s.*.k1"}, {"s.*.rare"}, {"*.3.*"}, {"s.5.>"}, {"s.2.k1"}, {"s.*.*"}, {"s.>"},
		{"s.1.*", "s.*.k2"}, {"s.1.* s.*.k2"}, {"s.1.k0", "s.2.k0", "s.*.rare"}, {"s.*.k0", "s.*.k1"},
	}
	steps := 150
	if testing.Short() {
		steps = 30
	}
	for seed := range uint64(6) {
		r := rand.New(rand.NewPCG(seed, 142))
		w := newWorld(t)
		w.machine = New(Options{})
		s := w.stream("S", func(c *server.StreamConfig) {
			c.MaxMsgs, c.MaxMsgsPer = 5*msgindex.TallySequences, []int64{-1, -1, 40}[seed%3]
		})
		devices := []int{8, 400, 6000}[seed/2]
		publish := func(count int) {
			for i := range count {
				subject := fmt.Sprintf("s.%d.k%d", r.IntN(devices), r.IntN(3))
				if r.IntN(count+1) == 0 {
					subject = fmt.Sprintf("s.%d.rare", r.IntN(devices))
				}
				if w.batch.Publish(s.incarnation, []byte(subject), nil, nil); i%1000 == 999 {
					w.apply()
				}
			}
		}
		somewhere := func() uint64 { return s.messages.FirstSeq() + r.Uint64N(s.LastSeq()+3-s.messages.FirstSeq()) }
		for step := range steps {
			filters := asked[r.IntN(len(asked))]
			switch action := r.IntN(100); {
			case s.messages.Count() == 0:
				publish(5 * msgindex.TallySequences)
			case action < 40:
				publish(1 + r.IntN(30))
			case action < 50:
				publish(r.IntN(3000))
			case action < 95: // frees IDs, which other subjects then get
				sequences, _ := covered(s, filters)
				for range min(len(sequences), 8) {
					w.batch.DeleteMessage(s.incarnation, sequences[[]int{0, len(sequences) - 1, r.IntN(len(sequences))}[r.IntN(3)]], false)
				}
			case action < 99:
				w.batch.PurgeStream(s.incarnation, server.JSApiStreamPurgeRequest{Subject: fmt.Sprintf("s.%d.*", r.IntN(8))})
			default:
				w.batch.PurgeStream(s.incarnation, server.JSApiStreamPurgeRequest{})
			}
			w.apply()

			filters = asked[r.IntN(len(asked))]
			sequences, subjects := covered(s, filters)
			what := fmt.Sprintf("seed %d, step %d, %q: ", seed, step, filters)
			ids := s.messages.Matching(filters)
			var names []string
			for id := range ids.All() {
				names = append(names, s.messages.Subjects().Name(id))
			}
			slices.Sort(names)
			expect(t, what+"the same subjects", slices.Equal(names, subjects), true)
			wanted, _ := wildcard.Covering(filters)
			padded := slices.Concat([]uint64{0}, sequences, []uint64{0}) // 0 stands for no message
			for _, from := range []uint64{somewhere(), somewhere(), 1, somewhere()} {
				before, _ := slices.BinarySearch(sequences, from)
				expect(t, fmt.Sprint(what, "pending from ", from), s.Pending(from, filters...), uint64(len(sequences)-before))
				expect(t, fmt.Sprint(what, "count from ", from), s.messages.CountFrom(from, ids), uint64(len(sequences)-before))
				sought, found, at := Stored{}, false, from
				for most := 1 + r.IntN(50); !found && at <= s.LastSeq(); {
					sought, found, at = s.Seek(at, wanted, most)
				}
				expect(t, fmt.Sprint(what, "seek from ", from), sought.Seq, padded[before+1])
				if len(filters) == 1 {
					next, _ := s.Next(from, filters[0])
					last, _ := s.Last(filters[0])
					expect(t, fmt.Sprint(what, "next from ", from), next.Seq, padded[before+1])
					expect(t, what+"last", last.Seq, padded[len(sequences)])
				}
			}
		}
	}
}

// filled returns a stream with blocks of the usual size.
func filled(w *world, messages int, subject func(i int) string) *Stream {
	w.machine = New(Options{})
	s := w.stream("S")
	for i := range messages {
		if w.batch.Publish(s.incarnation, []byte(subject(i)), nil, nil); i%1000 == 999 || i == messages-1 {
			w.apply()
			clear(w.entries)
		}
	}
	return s
}

func order(i int) string {
	return fmt.Sprintf("s.%d.%s", i/4, []string{"new", "paid", "packed", "sent"}[i%4])
}

func reading(i int) string { return fmt.Sprintf("s.%d.%s", i/2%500, []string{"heat", "load"}[i%2]) }

func TestARepeatedFilterDoesNotInspectTheOldSubjectsAgain(t *testing.T) {
	w := newWorld(t)
	s := filled(w, 4000, order)
	s.Next(1, "s.*.paid")
	s.Next(1, "s.*.sent")
	fieldOf(peek(s, "messages.subjects.list").Index(0), "name").SetString("s.0.paid") // only a new search finds this
	w.publishAll(s, "s.1000.paid")
	next, _ := s.Next(1, "s.*.paid")
	expect(t, "next", next.Seq, 2)
	c := w.consumer(s, server.ConsumerConfig{Durable: "c", FilterSubject: "s.*.paid"})
	expect(t, "waiting", c.position.Waiting(), 1001)
}

func TestARepeatedCountDoesNotInspectUnchangedMessagesAgain(t *testing.T) {
	const span = msgindex.TallySequences
	w := newWorld(t)
	s := filled(w, 10*span, reading)
	expect(t, "pending", s.Pending(5*span+101, "s.*.heat"), 5*span/2-50)
	w.publishAll(s, "s.1.heat")
	hide(s, 1, 5*span)
	hide(s, 6*span+1, 9*span)
	expect(t, "pending later", s.Pending(5*span+201, "s.*.heat"), 5*span/2-99)
	c := w.consumer(s, server.ConsumerConfig{Durable: "c", FilterSubject: "s.*.heat", DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: 5*span + 201})
	expect(t, "waiting for a new consumer", c.position.Waiting(), 5*span/2-99)
}

func TestARepeatedCountDoesNotInspectManySubjectsAgain(t *testing.T) {
	const span = msgindex.TallySequences
	w := newWorld(t)
	s := filled(w, 6*span, order)
	for range 5 {
		expect(t, "pending", s.Pending(101, "s.*.paid"), 6*span/4-25)
	}
	fieldOf(peek(s, "messages.subjects.list").Index(2*span+1), "count").SetZero() // only a look at the subjects sees this
	w.publishAll(s, "s.new.paid")
	expect(t, "pending later", s.Pending(201, "s.*.paid"), 6*span/4-49)
}

func TestSearchesKeepWithinTheirMemory(t *testing.T) {
	w := newWorld(t)
	s := filled(w, 4000, order)
	const filters = 50_000
	for i := range filters {
		s.Next(1, fmt.Sprintf("s.%d.*", i))
	}
	kept := peek(w.machine, "shared.Searches.recent").Len() + peek(w.machine, "shared.Searches.older").Len()
	if kept == 0 || kept*300 > msgstore.MaxSearchBytes {
		t.Errorf("%d of %d searches are kept", kept, filters)
	}
}

// BenchmarkWildcardBetweenPublishes has a subject for each message.
func BenchmarkWildcardBetweenPublishes(b *testing.B) {
	for _, subjects := range []int{50_000, 500_000} {
		w := newWorld(b)
		s, turn := filled(w, subjects, order), 0
		for _, ask := range []struct {
			name string
			do   func()
		}{
			{"next", func() { s.Next(1000, "s.*.paid") }},
			{"pending", func() { s.Pending(1000, "s.*.paid") }},
			{"last", func() { s.Last("*.7.paid") }},
			{"next of a new filter", func() { s.Next(1000, fmt.Sprint("s.*.kind", turn)) }},
			{"new consumer", func() {
				c := w.consumer(s, server.ConsumerConfig{Durable: "c", FilterSubject: "s.*.paid", DeliverPolicy: server.DeliverNew})
				w.batch.DeleteConsumer(c.incarnation)
			}},
		} {
			b.Run(fmt.Sprintf("%s/subjects=%d", ask.name, subjects), func(b *testing.B) {
				for b.Loop() {
					turn++
					w.publishAll(s, order(turn%subjects))
					clear(w.entries)
					ask.do()
				}
			})
		}
	}
}

// BenchmarkPendingOfAFilter counts for readers that move through the middle of a stream with 1,000 subjects.
func BenchmarkPendingOfAFilter(b *testing.B) {
	for _, messages := range []int{200_000, 2_000_000} {
		s := filled(newWorld(b), messages, reading)
		sources := make([]string, 100)
		for i := range sources {
			sources[i] = reading(i)
		}
		for _, filters := range [][]string{{"s.*.heat"}, sources} {
			b.Run(fmt.Sprintf("filters=%d/messages=%d", len(filters), messages), func(b *testing.B) {
				for turn := 0; b.Loop(); turn++ {
					for _, filter := range filters {
						s.Pending(uint64(messages/2+turn*500%50_000), filter)
					}
				}
			})
		}
	}
}

// BenchmarkScanForAFilter has no cache to help it: a consumer starts in the middle, and a reader finds no message.
func BenchmarkScanForAFilter(b *testing.B) {
	for _, messages := range []int{200_000, 2_000_000} {
		w := newWorld(b)
		s := filled(w, messages, reading)
		w.publishAll(s, "s.1.alarm", "s.2.alarm")
		heat, alarms := s.messages.Matching([]string{"s.*.heat"}), s.messages.Matching([]string{"s.*.alarm"})
		b.Run(fmt.Sprint("count/messages=", messages), func(b *testing.B) {
			for b.Loop() {
				s.messages.CountFrom(uint64(messages/2), heat)
			}
		})
		b.Run(fmt.Sprint("next/messages=", messages), func(b *testing.B) {
			for b.Loop() {
				s.messages.Index().NextIn(1, alarms)
			}
		})
	}
}
