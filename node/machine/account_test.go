package machine

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/wildcard"
)

// streamIn creates a stream in an account.
func (w *world) streamIn(account, name string, change ...func(*server.StreamConfig)) *Stream {
	w.t.Helper()
	w.batch.SetAccount(account)
	defer w.batch.SetAccount(DefaultAccount)
	return w.stream(name, change...)
}

func TestAccountsHaveNothingToDoWithEachOther(t *testing.T) {
	w := newWorld(t)
	ours, theirs := w.stream("A"), w.streamIn("other", "A")
	if ours == theirs || ours.Account().Name() != DefaultAccount || theirs.Account().Name() != "other" {
		t.Fatal("one stream for two accounts")
	}
	w.publishAll(theirs, "a.1", "a.2")
	expect(t, "messages", theirs.State().Msgs, 2)
	expect(t, "messages of the namesake", ours.State().Msgs, 0)
	expect(t, "match", w.machine.Account("other").Match([]byte("a.x")), theirs)
	expect(t, "match", w.machine.Match([]byte("a.x")), ours)
	expect(t, "streams", len(w.machine.Streams()), 2)
	expect(t, "streams of one", len(w.machine.Account("other").Streams()), 1)

	w.batch.SetAccount("other")
	w.batch.UpdateStream(w.normalStream(streamConfig("A", func(c *server.StreamConfig) { c.Subjects = []string{"b"} })))
	expect(t, "update", w.one().Err, nil)
	w.batch.UpdateStream(w.normalStream(streamConfig("B")))
	expect(t, "update of none", w.one().Err.ErrCode, uint16(server.JSStreamNotFoundErr))
	w.batch.SetAccount(DefaultAccount)
	expect(t, "match after the update", w.machine.Account("other").Match([]byte("a.x")), nil)
	expect(t, "match of the namesake", w.machine.Match([]byte("a.x")), ours)

	puts, _ := w.machine.Checkpoint()
	again, err := Restore(Options{BlockMessages: 8}, w.index, 0, w.machine.Stamp(), func(yield func(key, value []byte) error) error {
		for _, p := range puts {
			if err := yield(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	expect(t, "digest after restore", again.Digest(), w.machine.Digest())
	expect(t, "summary after restore", again.Summary(), w.machine.Summary())
	expect(t, "match after restore", again.Account("other").Match([]byte("b")).Incarnation(), theirs.Incarnation())

	w.batch.DeleteStream(theirs.Incarnation())
	w.apply()
	expect(t, "deleted", w.machine.Account("other").Stream("A"), nil)
	expect(t, "the namesake", w.machine.Stream("A"), ours)
}

// The streams that listen to a subject are found without a list of all.
func TestListening(t *testing.T) {
	tokens := []string{"A", "B", "C", "D", wildcard.AnyToken, wildcard.AnyTail}
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 3))
		subject := func() string {
			var parts []string
			for range 1 + r.IntN(3) {
				parts = append(parts, tokens[r.IntN(len(tokens))])
				if parts[len(parts)-1] == wildcard.AnyTail {
					break
				}
			}
			return strings.Join(parts, ".")
		}
		w := newWorld(t)
		a := w.machine.Account(DefaultAccount)
		w.stream("O", func(c *server.StreamConfig) { c.Subjects = []string{"o"} })
		w.stream("A", func(c *server.StreamConfig) { c.Subjects, c.Mirror = nil, &server.StreamSource{Name: "O"} })
		for range 40 { // many overlap
			c := streamConfig(fmt.Sprint("S", r.IntN(40)), func(c *server.StreamConfig) {
				c.Subjects, c.NoAck = []string{subject(), subject(), subject()}[r.IntN(3):], true
			})
			if normal, err := NormalizeStream(c, Limits{}, false); err == nil {
				w.batch.CreateStream(normal)
				w.apply()
			}
		}
		for range 100 {
			a.ordered = nil
			filter := subject()
			var got, want []string
			for _, s := range a.Listening(filter) {
				got = append(got, s.Name())
			}
			if wildcard.IsLiteral(filter) && a.ordered != nil {
				t.Fatalf("all streams are put in order for %s", filter)
			}
			for _, s := range a.Streams() {
				subjects := s.Config().Subjects
				if len(subjects) == 0 {
					subjects = []string{s.Name()}
				}
				if slices.ContainsFunc(subjects, func(subject string) bool { return server.SubjectsCollide(filter, subject) }) {
					want = append(want, s.Name())
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d: %q listen to %s, want %q", seed, got, filter, want)
			}
		}
	}
}

// The streams are put in order once, until one comes or goes.
func TestStreamsStayInOrder(t *testing.T) {
	w := newWorld(t)
	w.stream("B")
	w.stream("C")
	a := w.machine.Account(DefaultAccount)
	before := a.Streams()
	expect(t, "order", &a.Streams()[0], &before[0])
	first := w.stream("A")
	expect(t, "first", a.Streams()[0], first)
	w.batch.DeleteStream(first.Incarnation())
	w.apply()
	expect(t, "the others", slices.Equal(a.Streams(), before), true)
}

// The mirrors of a stream are known without a look at all streams.
func TestMirrorsOf(t *testing.T) {
	w := newWorld(t)
	w.stream("O")
	mirror := func(c *server.StreamConfig) { c.Subjects, c.Mirror = nil, &server.StreamSource{Name: "O"} }
	for _, name := range []string{"M2", "M1", "M3"} {
		w.stream(name, mirror)
	}
	expect(t, "mirrors", fmt.Sprint(w.machine.Account(DefaultAccount).MirrorsOf("O")), "[M1 M2 M3]")
	if err := w.updateStream("M1", func(c *server.StreamConfig) { c.Mirror, c.Subjects = nil, []string{"m"} }); err != nil {
		t.Fatal(err)
	}
	w.batch.DeleteStream(w.machine.Stream("M3").Incarnation())
	w.apply()
	expect(t, "mirrors that are left", fmt.Sprint(w.machine.Account(DefaultAccount).MirrorsOf("O")), "[M2]")
	durable := make(map[string][]byte)
	puts, _ := w.machine.Checkpoint()
	for _, p := range puts {
		durable[string(p.Key)] = p.Value
	}
	expect(t, "after a restore", fmt.Sprint(restored(t, w.machine, durable).Account(DefaultAccount).MirrorsOf("O")), "[M2]")
	w.batch.DeleteStream(w.machine.Stream("M2").Incarnation())
	w.apply()
	expect(t, "none", len(w.machine.Account(DefaultAccount).MirrorsOf("O")), 0)
}
