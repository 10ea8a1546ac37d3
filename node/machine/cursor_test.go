package machine

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/protocol"
)

// cursorTwins are a cursor and a consumer of the log with the same configuration.
type cursorTwins struct{ cursor, logged *Consumer }

func randomReaderConfig(random *rand.Rand, name string, last uint64) server.ConsumerConfig {
	config := server.ConsumerConfig{Name: name, AckPolicy: server.AckNone}
	config.FilterSubjects = [][]string{nil, {"S.>"}, {"S.0.*"}, {"S.1.1"}, {"S.0.0", "S.*.2"}}[random.IntN(5)]
	switch random.IntN(5) {
	case 0:
		config.DeliverPolicy = server.DeliverNew
	case 1:
		config.DeliverPolicy = server.DeliverLast
	case 2:
		config.DeliverPolicy, config.OptStartSeq = server.DeliverByStartSequence, 1+random.Uint64N(last+5)
	case 3:
		if config.FilterSubjects != nil {
			config.DeliverPolicy = server.DeliverLastPerSubject
		}
	}
	return config
}

func describeDeliveries(deliveries []Delivery) (text string) {
	for _, d := range deliveries {
		text += fmt.Sprintf("%d/%d/%d@%d%v ", d.StreamSeq, d.ConsumerSeq, d.Pending, d.Stamp, d.Location)
	}
	return text
}

// changeRandomly stores or removes messages.
func (w *world) changeRandomly(random *rand.Rand, s *Stream) {
	subject := fmt.Sprintf("S.%d.%d", random.IntN(2), random.IntN(3))
	switch random.IntN(20) {
	case 0:
		w.batch.PurgeStream(s.Incarnation(), []server.JSApiStreamPurgeRequest{{}, {Subject: subject}, {Keep: 2}}[random.IntN(3)])
		w.apply()
	case 1, 2:
		w.batch.DeleteMessage(s.Incarnation(), s.State().FirstSeq+random.Uint64N(8), false)
		w.apply()
	case 3:
		w.publish(s, subject, server.JSMsgRollup, []string{"sub", "sub", "all"}[random.IntN(3)])
	default:
		w.publish(s, subject)
	}
}

func TestACursorDeliversWhatAConsumerOfTheLogDelivers(t *testing.T) {
	for seed := range uint64(40) {
		w, random := newWorldAt(t, drawLevel(seed, protocol.BaseLevel)), rand.New(rand.NewPCG(seed, 0))
		s := w.stream("S", func(c *server.StreamConfig) {
			c.Subjects, c.AllowRollup, c.MaxMsgs, c.MaxMsgsPer = []string{"S.>"}, true, 15, []int64{-1, 1, 3}[seed%3]
		})
		var cursors Cursors
		twins := make([]cursorTwins, 5)
		for step := range 400 {
			one := &twins[random.IntN(len(twins))]
			switch draw := random.IntN(20); {
			case one.cursor == nil:
				one.logged = w.consumer(s, randomReaderConfig(random, fmt.Sprint("c", step), s.LastSeq()))
				cursor, err := cursors.Open(s, Incarnation(1<<63|uint64(step)), one.logged.Config(), w.now)
				if err != nil {
					t.Fatal(err)
				}
				one.cursor = cursor
			case draw == 0:
				cursors.Close(one.cursor)
				w.batch.DeleteConsumer(one.logged.Incarnation())
				w.apply()
				*one = cursorTwins{}
			case draw < 8:
				count := 1 + random.IntN(4)
				w.batch.Deliver(one.logged.Incarnation(), count, 0)
				want := describeDeliveries(w.one().Deliveries)
				if got := describeDeliveries(cursors.Advance(one.cursor, count, w.now)); got != want {
					t.Fatalf("seed %d, step %d: the cursor delivers %s, want %s", seed, step, got, want)
				}
			case step%200 == 199 && seed%4 == 0: // more than the journal holds
				for range journalSize {
					w.publish(s, "S.1.0")
				}
			default:
				w.changeRandomly(random, s)
			}
			for _, one := range twins {
				if one.cursor == nil || random.IntN(4) > 0 { // a cursor that is asked catches up
					continue
				}
				got, _ := one.cursor.Backlog()
				if want, _ := one.logged.Backlog(); got != want {
					t.Fatalf("seed %d, step %d: %d messages are pending, want %d, with %+v", seed, step, got, want, one.cursor.Config())
				}
			}
		}
	}
}

func TestAMessageWakesOnlyTheIdleCursorsThatWantIt(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.Subjects = []string{"S.>"} })
	var cursors Cursors
	for i, name := range []string{"a", "b"} {
		if _, err := cursors.Open(s, Incarnation(i+1), &server.ConsumerConfig{Name: name, FilterSubject: "S." + name}, w.now); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{"a", ""} { // the second message finds the cursor busy
		w.publish(s, "S.a")
		woken := ""
		cursors.Woken(func(c *Consumer) { woken += c.Name() })
		if woken != want {
			t.Errorf("%q was woken, want %q", woken, want)
		}
	}
}

// openCursors opens cursors with one configuration.
func openCursors(t testing.TB, w *world, s *Stream, count int, config server.ConsumerConfig) (*Cursors, []*Consumer) {
	cursors, all := new(Cursors), make([]*Consumer, count)
	for i := range all {
		named := config
		named.Name, named.AckPolicy = fmt.Sprint("c", i), server.AckNone
		cursor, err := cursors.Open(s, Incarnation(i+1), &named, w.now)
		if err != nil {
			t.Fatal(err)
		}
		all[i] = cursor
	}
	return cursors, all
}

// fillKeys stores one message for each of so many keys, which are in groups of 100.
func (w *world) fillKeys(s *Stream, keys int) {
	for i := range keys {
		w.batch.Publish(s.Incarnation(), fmt.Appendf(nil, "S.%d.%d", i%(keys/100), i), nil, nil)
		if i%1000 == 999 || i == keys-1 {
			w.apply()
		}
	}
}

// purgeStep is how many messages the front end purges with one command.
const purgeStep = 20_000

// removals are ways to remove all messages of a stream with a max_age of a minute, or all but the last.
var removals = []struct {
	name   string
	left   uint64
	remove func(*world, *Stream)
}{
	{"purge", 0, func(w *world, s *Stream) { w.batch.PurgeStream(s.Incarnation(), server.JSApiStreamPurgeRequest{}) }},
	{"purge with keep", 1, func(w *world, s *Stream) {
		w.batch.PurgeStep(s.Incarnation(), purgeStep, server.JSApiStreamPurgeRequest{Keep: 1})
	}},
	{"purge with a filter", 0, func(w *world, s *Stream) {
		w.batch.PurgeStep(s.Incarnation(), purgeStep, server.JSApiStreamPurgeRequest{Subject: "S.*.*"})
	}},
	{"expiry", 0, func(w *world, _ *Stream) {
		w.now += int64(time.Hour)
		w.batch.Reset(w.now)
	}},
}

func agingStream(w *world) *Stream {
	return w.stream("S", func(c *server.StreamConfig) {
		c.Subjects, c.MaxAge, c.Duplicates = []string{"S.>"}, time.Minute, time.Minute
	})
}

func TestARemovalVisitsNoCursor(t *testing.T) {
	for _, removal := range removals {
		for _, keys := range []int{100, 2 * journalSize} {
			w := newWorld(t)
			s := agingStream(w)
			w.fillKeys(s, keys)
			_, all := openCursors(t, w, s, 10, server.ConsumerConfig{FilterSubject: "S.*.*"})
			removal.remove(w, s)
			w.apply()
			visited := 0
			for _, c := range all {
				if c.position.Waiting() != uint64(keys) || c.position.LastGiven() != 0 {
					visited++
				}
				if pending, _ := c.Backlog(); pending != removal.left {
					t.Fatalf("%s of %d messages: %d are pending, want %d", removal.name, keys, pending, removal.left)
				}
			}
			if visited > 0 {
				t.Errorf("%s of %d messages has visited %d cursors", removal.name, keys, visited)
			}
		}
	}
}

func TestAnIdleCursorHoldsNothingOfALargeStream(t *testing.T) {
	const keys, watchers = 20_000, 100
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.Subjects, c.MaxMsgsPer = []string{"S.>"}, 2 })
	w.fillKeys(s, keys)
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	config := server.ConsumerConfig{FilterSubject: "S.7.*", DeliverPolicy: server.DeliverLastPerSubject}
	s.Pending(1, config.FilterSubject) // builds the stream's own index of prefixes
	before := heap()
	cursors, all := openCursors(t, w, s, watchers, config)
	for _, c := range all {
		busy := cursors.Memory(c)
		if got := len(cursors.Advance(c, keys, w.now)); got != 100 {
			t.Fatalf("%d messages were delivered", got)
		}
		if idle := cursors.Memory(c); idle != CursorMemory(c.Config()) || idle >= busy || idle > 5<<10 {
			t.Fatalf("a cursor counts %d bytes while it is busy, and %d while it is idle", busy, idle)
		}
	}
	if held, counted := (heap()-before)/watchers, cursors.Memory(all[0]); held > counted {
		t.Errorf("an idle cursor holds %d bytes, and counts %d", held, counted)
	}
	runtime.KeepAlive(w)
}

// BenchmarkRemovalBesideCursors removes 100,000 messages that 10,000 cursors have yet to read. It reports the longest
// entry, and the longest time that a cursor then takes to catch up. Both are processor time.
func BenchmarkRemovalBesideCursors(b *testing.B) {
	used := func() time.Duration {
		var usage syscall.Rusage
		if err := syscall.Getrusage(syscall.RUSAGE_THREAD, &usage); err != nil {
			b.Fatal(err)
		}
		return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	for _, removal := range removals {
		b.Run(removal.name, func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			var entry, catchUp time.Duration
			for range b.N {
				w := newWorld(b)
				s := agingStream(w)
				w.fillKeys(s, 100_000)
				_, all := openCursors(b, w, s, 10_000, server.ConsumerConfig{FilterSubject: "S.>"})
				for s.messages.Count() > removal.left {
					removal.remove(w, s)
					began := used()
					w.applyAgain()
					entry = max(entry, used()-began)
					w.batch.Reset(w.now)
				}
				for _, c := range all[:100] { // the others are alike
					began := used()
					c.Backlog()
					catchUp = max(catchUp, used()-began)
				}
			}
			b.ReportMetric(entry.Seconds()*1000, "ms/longest-entry")
			b.ReportMetric(catchUp.Seconds()*1000, "ms/longest-catch-up")
		})
	}
}
