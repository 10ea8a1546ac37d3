package main

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const (
	steadyStream   = "steady"
	steadyMaxBytes = 64 << 20
	steadyInterval = time.Second / 2000
)

// steady measures a load that is well below full speed, on a stream that drops an old message for each new one.
func (t *turn) steady() {
	config := streamConfig(steadyStream)
	config.MaxBytes = steadyMaxBytes
	leader := t.stream(config)
	// The limit also counts subjects and record headers, so this much payload exceeds it.
	t.publishBurst(leader, steadyStream, burst{steadyMaxBytes, bulk, reading})
	// With -seconds 4 this warm-up replaces every message, so the store then has only what this load has written.
	t.steadyAt(leader, lightFactor*t.Length)
	var latencies []float64
	used := t.measure(func() {
		for _, n := range t.cluster.Nodes {
			latencies = append(latencies, t.steadyAt(n, lightFactor*t.Length/replicas)...)
		}
		t.Sleep(quietTime)
	})
	t.add("median acknowledgement", milliseconds, benchmark.Median(latencies))
	t.add("99 % within", milliseconds, benchmark.Quantile(latencies, 990))
	t.add("99.9 % within", milliseconds, benchmark.Quantile(latencies, 999))
	if t.disks.syncTime > 0 {
		t.add("99 % within so many syncs", times, benchmark.Quantile(latencies, 990)/t.disks.syncTime.Seconds())
	}
	if t.countsWrites() {
		t.add("bytes written per byte", factor, float64(used.Written)/float64(len(latencies)*readingBytes*replicas))
	}
}

// steadyAt runs the publisher and the consumer at one node, and returns the publisher's latencies.
// Each call has its own consumer, so that no message goes to a pull request of the previous client.
func (t *turn) steadyAt(n *servers.Node, length time.Duration) []float64 {
	config := plainConsumer
	config.DeliverPolicy = jetstream.DeliverNewPolicy
	t.consumer(steadyStream, config)
	js := t.connect(n)
	consumer := must.Get(js.Consumer(t.Ctx, steadyStream, config.Durable))
	consumed, stop := t.acknowledgeAll(consumer)
	w := must.Get(dial(n.Address(servers.ClientPort), pacedInbox+"*"))
	plan := schedule{start: time.Now(), interval: steadyInterval, messages: max(1, int(length/steadyInterval))}
	latencies := must.Get(plan.publish(t.Ctx, w, steadyStream))
	t.awaitAcknowledged(ackTime, consumer, consumed, plan.messages)
	stop()
	must.Do(js.DeleteConsumer(t.Ctx, steadyStream, config.Durable))
	return latencies
}
