package machine

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// BenchmarkPurgeOfTheOldest reports the processor time for each message of a purge below a sequence.
func BenchmarkPurgeOfTheOldest(b *testing.B) {
	for _, messages := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(messages), func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			var took time.Duration
			for b.Loop() {
				w := newWorld(b)
				w.machine = New(Options{})
				s := w.stream("BENCH", func(*server.StreamConfig) {})
				w.fill(s, messages)
				began := processorTime()
				for s.messages.Count() > 1 {
					w.batch.PurgeStep(s.Incarnation(), 10_000, server.JSApiStreamPurgeRequest{Sequence: uint64(messages)})
					w.apply()
				}
				took += processorTime() - began
			}
			b.ReportMetric(float64(took.Nanoseconds())/float64(b.N*messages), "ns/op")
		})
	}
}
