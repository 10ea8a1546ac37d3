package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/protocol"
)

func TestSummaryFollowsTheState(t *testing.T) {
	for level := byte(protocol.BaseLevel); level <= protocol.MaxLevel; level++ {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { checkSummaries(t, newWorldAt(t, level)) })
	}
}

func checkSummaries(t *testing.T, w *world) {
	var s *Stream
	var c *Consumer
	seen := map[uint64]string{w.machine.Summary(): "nothing"}
	for _, step := range []struct {
		name string
		do   func()
	}{
		{"a new stream", func() { s = w.stream("S") }},
		{"a changed stream", func() { w.updateStream("S", func(c *server.StreamConfig) { c.Description = "other" }) }},
		{"messages", func() { w.publishAll(s, "s.a", "s.b", "s.a") }},
		{"a deleted message", func() { w.batch.DeleteMessage(s.Incarnation(), 2, false) }},
		{"a new consumer", func() { c = w.consumer(s, server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit}) }},
		{"a delivery", func() { w.deliver(c, 2) }},
		{"an ack", func() { w.ack(c, AckDone, 0, 3, 2) }},
		{"a pause", func() { w.batch.PauseConsumer(c.Incarnation(), time.Unix(0, epoch)) }},
		{"limits", func() { w.batch.LimitAccount(&DefaultLimits) }},
	} {
		step.do()
		w.apply()
		if before, found := seen[w.machine.Summary()]; found {
			t.Errorf("the summary after %s is the one after %s", step.name, before)
		}
		seen[w.machine.Summary()] = step.name
	}
	if got, want := fmt.Sprintf("%x", w.machine.Summary()), "d2c9c2bd34bbc16b"; got != want {
		t.Errorf("the summary is %s, it was %s: members of two releases would raise false alarms, so change it only at a level that is not released", got, want)
	}
}

func BenchmarkSummary(b *testing.B) {
	for _, streams := range []int{10, 10_000} {
		b.Run(fmt.Sprint(streams, " streams of 10 consumers"), func(b *testing.B) {
			w := newWorld(b)
			for i := range streams {
				s := w.stream(fmt.Sprint("S", i))
				for j := range 10 {
					w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", j)})
				}
			}
			for b.Loop() {
				w.machine.Summary()
			}
		})
	}
}
