package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/protocol"
)

func TestOnlyUndeliveredMessagesThatALimitRemovesAreMissed(t *testing.T) {
	type change = func(c *server.StreamConfig)
	nothing := func(*world, *Stream) {}
	for name, test := range map[string]struct {
		limit change
		then  func(*world, *Stream)
		want  uint64
	}{
		"max_msgs":             {func(c *server.StreamConfig) { c.MaxMsgs = 2 }, nothing, 2},
		"max_bytes":            {func(c *server.StreamConfig) { c.MaxBytes = 100 }, nothing, 2},
		"max_msgs_per_subject": {func(c *server.StreamConfig) { c.MaxMsgsPer = 2 }, nothing, 2},
		"max_age":              {func(c *server.StreamConfig) { c.MaxAge = time.Hour }, func(w *world, _ *Stream) { w.pass(time.Hour); w.tick() }, 4},
		"a lower limit":        {func(*server.StreamConfig) {}, func(w *world, _ *Stream) { w.updateStream("S", func(c *server.StreamConfig) { c.MaxMsgs = 1 }) }, 3},
		"last values":          {func(c *server.StreamConfig) { c.MaxMsgsPer = 1 }, nothing, 0},
		"a bucket's history":   {func(c *server.StreamConfig) { c.Name, c.MaxMsgsPer, c.AllowRollup = "KV_b", 2, true }, nothing, 0},
		"a rollup": {func(c *server.StreamConfig) { c.MaxMsgs, c.AllowRollup = 9, true },
			func(w *world, s *Stream) { w.publish(s, "s.a", server.JSMsgRollup, "all") }, 0},
	} {
		for _, level := range []byte{feature.LossCounts - 1, protocol.MaxLevel} { // at first, each member has counted for itself
			w := newWorldAt(t, level)
			s := w.stream("S", test.limit)
			c := w.consumer(s, server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit})
			other := w.consumer(s, server.ConsumerConfig{Durable: "other", FilterSubject: "s.other"})
			w.publishAll(s, "s.a")
			w.deliver(c, 1)
			w.publishAll(s, "s.a", "s.a", "s.a", "s.a")
			test.then(w, s)
			expect(t, fmt.Sprint(name, " at level ", level), fmt.Sprint(c.Vitals().Missed, c.Vitals().MissedNew, other.Vitals().Missed), fmt.Sprint(test.want, test.want > 0, 0))
		}
	}
}

func TestTheSearchForTheOldestWaitingMessageIsBoundedAndContinues(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	c := w.consumer(s, server.ConsumerConfig{Durable: "c", FilterSubject: "s.b"})
	w.publishAll(s, "s.a", "s.a", "s.a", "s.a", "s.b", "s.b")
	digest := w.machine.Digest()
	for _, want := range []string{"3 false", "5 true", "5 true"} {
		expect(t, "oldest", fmt.Sprint(c.OldestWaiting(new(3))), want)
	}
	expect(t, "digest", w.machine.Digest(), digest)
	w.deliver(c, 1)
	expect(t, "last delivery", c.LastGiven(), 5)
}
