package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/msgttl"
	"holdfast/node/machine/internal/workbudget"
)

// restored is the machine that a checkpoint of this one describes.
func (w *world) restored() *Machine {
	w.t.Helper()
	puts, _ := w.machine.Checkpoint()
	again, err := Restore(Options{}, w.machine.Applied(), 0, w.machine.Stamp(), func(yield func(key, value []byte) error) error {
		for _, put := range puts {
			if err := yield(put.Key, put.Value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	expect(w.t, "digest after restore", again.Digest(), w.machine.Digest())
	expect(w.t, "summary after restore", again.Summary(), w.machine.Summary())
	return again
}

// TestFewOfManyEnd: whoever ends some of the messages whose time is over does not look at
// all of them.
func TestFewOfManyEnd(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.AllowMsgTTL, c.SubjectDeleteMarkerTTL = true, time.Second })
	for range 80 {
		w.batch.Publish(s.Incarnation(), []byte("s.a"), header(server.JSMessageTTL, "1s"), nil)
	}
	w.apply()
	w.pass(2 * time.Second)
	hide(s, 9, 80)
	var seqs []uint64
	s.Ended(w.now, func(e Ended) bool {
		seqs = append(seqs, e.Seq)
		return len(seqs) < 5
	})
	expect(t, "ended", fmt.Sprint(seqs), "[1 2 3 4 5]")
}

// TestManyConsumersAgeOutFewerMessages: what one entry ages out takes longer the more
// consumers want it, not the more there are.
func TestManyConsumersAgeOutFewerMessages(t *testing.T) {
	const consumers = 500
	const few = workbudget.ExpirySteps*workbudget.Expire/(workbudget.Expire+consumers) + 1
	for _, test := range []struct {
		filter string
		age    time.Duration // 0: the messages have a time to live of their own
		want   uint64
	}{{"", 0, few}, {"", time.Second, few}, {"s.b", 0, workbudget.ExpirySteps}, {"s.b", time.Second, workbudget.ExpirySteps}} {
		w := newWorld(t)
		s := w.stream("S", func(c *server.StreamConfig) { c.MaxAge, c.AllowMsgTTL = test.age, test.age == 0 })
		var h []byte
		if test.age == 0 {
			h = header(server.JSMessageTTL, "1s")
		}
		for range workbudget.ExpirySteps + 100 {
			w.batch.Publish(s.Incarnation(), []byte("s.a"), h, nil)
		}
		w.apply()
		for i := range consumers {
			w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubject: test.filter})
		}
		again := w.restored()
		w.pass(time.Minute)
		before := s.State().Msgs
		w.tick()
		expect(t, fmt.Sprintf("aged out with %+v", test), before-s.State().Msgs, test.want)
		var results Results
		if err := again.Apply(w.index, w.entries[w.index], &results); err != nil {
			t.Fatal(err)
		}
		expect(t, "digest of one that was restored", again.Digest(), w.machine.Digest())
	}
}

// TestAgeingOrderAfterRestore has more due than one entry ages out. A machine
// that was there all the time knows only that something may be due early; it
// must age out the same messages as one that was restored.
func TestAgeingOrderAfterRestore(t *testing.T) {
	for _, headers := range [][]string{nil, {server.JSMessageTTL, "1s"}} {
		w := newWorld(t)
		age := func(c *server.StreamConfig) {
			if c.MaxAge = time.Second; len(headers) > 0 {
				c.MaxAge, c.AllowMsgTTL = 0, true
			}
		}
		a, b := w.stream("A", age), w.stream("B", age)
		first := w.publish(a, "a.first", headers...).Seq
		for range 3000 {
			w.batch.Publish(b.Incarnation(), []byte("b.x"), header(headers...), nil)
		}
		w.pass(time.Millisecond)
		w.apply()
		for range 3000 {
			w.batch.Publish(a.Incarnation(), []byte("a.x"), header(headers...), nil)
		}
		w.pass(time.Millisecond)
		w.apply()
		w.batch.DeleteMessage(a.Incarnation(), first, false) // what A was due for
		w.apply()

		again := w.restored()
		w.pass(2 * time.Second)
		for range 3 {
			w.tick()
			var results Results
			if err := again.Apply(w.index, w.entries[w.index], &results); err != nil {
				t.Fatal(err)
			}
			expect(t, "digest", again.Digest(), w.machine.Digest())
		}
		expect(t, "left", a.State().Msgs+b.State().Msgs, 0)
	}
}

// TestAgeingAlongAfterRestore ages out all that one entry may, and nothing is left that is
// due: whether publishing ages out more must not depend on what may be due early.
func TestAgeingAlongAfterRestore(t *testing.T) {
	w := newWorld(t)
	age := func(c *server.StreamConfig) { c.MaxAge = time.Second }
	a, b, old := w.stream("A", age), w.stream("B", age), w.stream("OLD")
	w.publishAll(old, "old.1", "old.2", "old.3")
	for range workbudget.ExpirySteps {
		w.batch.Publish(b.Incarnation(), []byte("b.x"), nil, nil)
	}
	w.apply()
	w.pass(time.Millisecond)
	first := w.publish(a, "a.first").Seq
	w.pass(900 * time.Millisecond)
	w.publish(a, "a.x")
	w.batch.DeleteMessage(a.Incarnation(), first, false) // what A was due for
	w.apply()

	again := w.restored()
	w.pass(500 * time.Millisecond)
	w.batch.UpdateStream(w.normalStream(streamConfig("OLD", age)))
	w.batch.Publish(old.Incarnation(), []byte("old.4"), nil, nil)
	w.apply()
	expect(t, "left", fmt.Sprint(a.messages.Count(), b.messages.Count(), old.messages.Count()), "1 0 4")
	var results Results
	if err := again.Apply(w.index, w.entries[w.index], &results); err != nil {
		t.Fatal(err)
	}
	expect(t, "digest", again.Digest(), w.machine.Digest())
}

// TestAgeingOfTimesThatFall: what was taken over can be older than what came before it. A
// machine that was restored must not age it out sooner than one that was there all the time.
func TestAgeingOfTimesThatFall(t *testing.T) {
	w := newWorld(t)
	s := w.stream("M", func(c *server.StreamConfig) {
		c.Mirror, c.Subjects, c.MaxAge, c.MaxMsgs = &server.StreamSource{Name: "O"}, nil, time.Hour, 1
	})
	for seq, stamp := range []int64{epoch + int64(10*time.Second), epoch} {
		w.batch.StoreFrom(s.Incarnation(), &Origin{Previous: uint64(seq), Seq: uint64(seq) + 1, Stamp: stamp}, []byte("o.x"), nil, nil)
		w.apply()
	}
	expect(t, "left", contents(s), "2:o.x")
	expect(t, "next expiry", w.restored().NextExpiry(), w.machine.NextExpiry())
}

// TestNoMessageIsFromTheFuture takes a message over from a clock that is ahead. What is
// published after it ends when it says, and its ID is forgotten after the window.
func TestNoMessageIsFromTheFuture(t *testing.T) {
	w := newWorld(t)
	w.batch.BeginIntake(w.normalStream(streamConfig("A", func(c *server.StreamConfig) { c.AllowMsgTTL, c.Duplicates = true, 2*time.Second })), 1)
	s := w.one().Stream
	w.batch.StoreFrom(s.Incarnation(), &Origin{Seq: 1, Stamp: w.now + int64(6*time.Hour)}, []byte("a.1"), nil, nil)
	w.batch.EndIntake(s.Incarnation(), 1)
	w.apply()
	w.publish(s, "a.2", server.JSMessageTTL, "1s", server.JSMsgId, "x")
	w.pass(3 * time.Second)
	w.publish(s, "a.3", server.JSMsgId, "x")
	expect(t, "left", contents(s), "1:a.1 3:a.3")
}

func TestNeverOutlivesMaxAge(t *testing.T) {
	w := newWorld(t)
	s := w.stream("A", func(c *server.StreamConfig) { c.MaxAge, c.AllowMsgTTL = time.Second, true })
	w.publish(s, "a.1", server.JSMessageTTL, "never")
	w.publish(s, "a.2")
	w.publish(s, "a.3", server.JSMessageTTL, "never")
	w.publish(s, "a.4", server.JSMessageTTL, "1h") // MaxAge is sooner
	w.pass(2 * time.Second)
	w.tick()
	expect(t, "left", contents(s), "1:a.1 3:a.3")
	expect(t, "nothing ends any more", w.machine.NextExpiry() == 0 || w.machine.NextExpiry() > w.now, true)
}

// TestTimeToLiveCostsLittle: a column of equal numbers takes no room, and no
// message has a timer of its own.
func TestTimeToLiveCostsLittle(t *testing.T) {
	size := func(headers ...string) float64 {
		w := newWorld(t)
		w.machine = New(Options{})
		s := w.stream("A", func(c *server.StreamConfig) { c.AllowMsgTTL = true })
		before := heapBytes()
		const messages = 200_000
		for range messages / 400 {
			w.batch.Reset(w.now)
			for range 400 {
				w.batch.Publish(s.Incarnation(), []byte("a.x"), header(headers...), nil)
			}
			w.applyAgain()
		}
		per := float64(heapBytes()-before) / messages
		expect(t, "messages", s.State().Msgs, messages)
		return per
	}
	plain := size("Other", "1h")
	if with := size(server.JSMessageTTL, "1h"); with > plain+1 {
		t.Errorf("%.1f bytes a message with a time to live, %.1f without", with, plain)
	}
}

func TestTTLColumnSurvivesSealingAndReopening(t *testing.T) {
	w := newWorld(t) // blocks of eight
	s := w.stream("A", func(c *server.StreamConfig) { c.AllowMsgTTL = true })
	for i := range 20 {
		switch i % 3 {
		case 0:
			w.publish(s, "a.x")
		default:
			w.publish(s, "a.x", server.JSMessageTTL, fmt.Sprint(i))
		}
	}
	w.machine = w.restored()
	s = w.machine.Stream("A")
	for seq := uint64(1); seq <= 20; seq++ {
		want := uint32(0)
		if i := uint32(seq - 1); i%3 != 0 {
			want = i + msgttl.Never
		}
		expect(t, fmt.Sprint("time to live of ", seq), s.messages.Index().TTL(seq), want)
	}
}
