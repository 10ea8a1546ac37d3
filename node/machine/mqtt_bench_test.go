package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/mqttlog"
)

// newBacklogWorld has the limits of a node with 512 MiB, and blocks of the real size.
func newBacklogWorld(b *testing.B, sessionMessages uint64) *mqttWorld {
	w := &mqttWorld{world: newWorld(b)}
	w.machine = New(Options{})
	w.open(sharedLimits(sessionMessages, 1<<30, 80<<20))
	w.apply()
	return w
}

// publishReadings applies entries of 64 messages with 100 bytes, on 1,000 topics.
func (w *mqttWorld) publishReadings(messages int) {
	payload := strings.Repeat("x", 100)
	for i := range messages {
		w.devicePublish(mqttlog.Command{QoS: 1}, fmt.Sprint("plant.", i%1000), payload, 0)
		if i%64 == 63 || i == messages-1 {
			w.apply()
			clear(w.entries)
		}
	}
}

// From 100,000 messages on, the queues are full.
func BenchmarkPublishToAbsentSessions(b *testing.B) {
	for _, sessions := range []int{1, 10_000} {
		b.Run(fmt.Sprint(sessions), func(b *testing.B) {
			w := newBacklogWorld(b, 100_000)
			for i := range sessions {
				w.absent(fmt.Sprint(i), "plant.>")
			}
			b.ResetTimer()
			w.publishReadings(b.N)
		})
	}
}

// Run it with -benchtime 2000000x.
func BenchmarkBacklogOfASession(b *testing.B) {
	w := newBacklogWorld(b, 1<<30)
	s := w.absent("historian", "plant.>")
	before := liveHeapBytes()
	b.ResetTimer()
	w.publishReadings(b.N)
	b.StopTimer()
	w.machine.Checkpoint()
	b.ReportMetric(float64(liveHeapBytes()-before)/float64(b.N), "B/message")
	b.ReportMetric(float64(lostBy(s)), "lost")

	w.publishReadings(100)
	puts, _ := w.machine.Checkpoint()
	written := 0
	for _, put := range puts {
		written += len(put.Value)
	}
	b.ReportMetric(float64(written), "B/next-checkpoint")

	began := time.Now()
	w.batch.MQTT(&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: s.ClientID})
	w.apply()
	b.ReportMetric(float64(time.Since(began).Milliseconds()), "ms/deletion")
}
