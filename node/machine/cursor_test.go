package machine

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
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
		w, random := newWorld(t), rand.New(rand.NewPCG(seed, 0))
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
			default:
				w.changeRandomly(random, s)
			}
			for _, one := range twins {
				if one.cursor == nil {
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
