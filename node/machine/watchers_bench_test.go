package machine

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// BenchmarkWorkQueue publishes, delivers and acknowledges a message of one device, beside
// those of others. Each has a consumer of its own.
func BenchmarkWorkQueue(b *testing.B) {
	for _, devices := range []int{1, 10, 10_000} {
		b.Run(fmt.Sprintf("devices=%d", devices), func(b *testing.B) {
			w, s := benchStream(b, 1, func(c *server.StreamConfig) { c.Retention = server.WorkQueuePolicy })
			unlimitConsumers(w.machine)
			w.batch.Reset(w.now)
			consumers := make([]*Consumer, devices)
			for i := range consumers {
				consumers[i] = w.consumer(s, server.ConsumerConfig{
					Durable: fmt.Sprintf("c%d", i), AckPolicy: server.AckExplicit, FilterSubject: fmt.Sprintf("bench.device.%d", i),
				})
			}
			w.entries = nil
			c, subject := consumers[devices/2], fmt.Appendf(nil, "bench.device.%d", devices/2)
			b.ReportAllocs()
			b.ResetTimer()
			for seq := uint64(1); seq <= uint64(b.N); seq++ {
				w.batch.Reset(w.now)
				w.batch.Publish(s.Incarnation(), subject, nil, nil)
				w.batch.Deliver(c.Incarnation(), 1, 0)
				w.batch.Acks(c.Incarnation(), []Ack{{Kind: AckDone, StreamSeq: seq, ConsumerSeq: seq, Deliveries: 1}})
				w.applyAgain()
			}
			if s.messages.Count() != 0 {
				b.Fatal("messages are left")
			}
		})
	}
}
