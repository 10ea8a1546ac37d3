package machine

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/workbudget"
)

// TestExpectedSequencesOfManySubjects: an entry looks at a bounded number of subjects for the
// sequences that its messages expect of filters, and a machine that was restored refuses the
// same ones. What expects something of few subjects is never refused for it.
func TestExpectedSequencesOfManySubjects(t *testing.T) {
	const subjects, gone = 5000, 1000
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.AllowRollup = true })
	for i := range subjects {
		w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d.a", i), nil, nil)
	}
	w.apply()
	for i := range gone {
		w.batch.DeleteMessage(s.incarnation, uint64(i+1), false)
	}
	w.apply()
	again := w.restored()

	expects := func(filter string, seq int) {
		w.batch.Publish(s.incarnation, []byte("s.x.y"), header(server.JSExpectedLastSubjSeq, fmt.Sprint(seq), server.JSExpectedLastSubjSeqSubj, filter), nil)
	}
	const fit = workbudget.MaxLooks / subjects
	for range fit + 10 {
		expects("*.none.*", 0)
	}
	expects("s.2000.>", 2001)
	expects("s.2000.*", 2000)
	expects("s.100.*", 0)
	w.batch.Publish(s.incarnation, []byte("*.none.*"), header(server.JSMsgRollup, "sub"), nil)
	var others Results
	slots := w.apply().Slots
	if err := again.Apply(w.index, w.entries[w.index], &others); err != nil {
		t.Fatal(err)
	}
	expect(t, "digest of the other one", again.Digest(), w.machine.Digest())
	for i, r := range slots {
		want := server.ErrorIdentifier(0)
		switch {
		case i >= fit && i < fit+10:
			want = server.JSStreamStoreFailedF
		case i == fit+11:
			want = server.JSStreamWrongLastSequenceErrF
		case i == fit+13:
			want = server.JSStreamRollupFailedF
		}
		for _, r := range []Result{r, others.Slots[i]} {
			if want != 0 {
				expectError(t, r.Err, want)
			} else if r.Err != nil {
				t.Fatalf("message %d: %v", i, r.Err)
			}
		}
	}
	expects("*.none.*", 0)
	if r := w.one(); r.Err != nil {
		t.Errorf("alone in its entry: %v", r.Err)
	}
}

// BenchmarkExpectedSequences publishes to a stream of a million subjects on condition that
// nothing came for one of many things, a thousand messages in an entry.
func BenchmarkExpectedSequences(b *testing.B) {
	const subjects = 1_000_000
	w := newWorld(b)
	w.machine = New(Options{})
	s := w.stream("BENCH", func(c *server.StreamConfig) { c.Subjects = []string{"orders.>"} })
	for i := range subjects {
		w.batch.Publish(s.Incarnation(), fmt.Appendf(nil, "orders.%d.%d", i/5, i%5), nil, make([]byte, 16))
		if i%1000 == 999 {
			w.apply()
			w.entries = make(map[uint64][]byte)
		}
	}
	for _, heads := range []bool{false, true} {
		b.Run(fmt.Sprintf("heads=%t", heads), func(b *testing.B) {
			for n := range b.N {
				if !heads {
					peek(s, "messages.subjects.prefixes").SetZero()
				}
				for i := range 1000 {
					id := (n*1000 + i) * 7919 % (subjects / 5)
					last, _ := s.Last(fmt.Sprintf("orders.%d.4", id))
					w.batch.Publish(s.Incarnation(), fmt.Appendf(nil, "orders.%d.4", id),
						header(server.JSExpectedLastSubjSeq, fmt.Sprint(last.Seq), server.JSExpectedLastSubjSeqSubj, fmt.Sprintf("orders.%d.>", id)), nil)
				}
				for _, r := range w.apply().Slots {
					if r.Err != nil {
						b.Fatal(r.Err)
					}
				}
				w.entries = make(map[uint64][]byte)
			}
		})
	}
}
