package main

import (
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
)

const (
	// lightFactor is how many times longer than the other loads a light load takes.
	lightFactor = 10
	lightBytes  = 100
)

// roundTrip publishes one message, and waits until a consumer has got and acknowledged it. It returns
// the times from the start of the publish to its acknowledgement, and to the delivery.
type roundTrip func() (acknowledged, delivered time.Duration)

// newRoundTrip creates a stream and its consumer, which work until the running load ends.
func (t *turn) newRoundTrip() roundTrip {
	name := t.load.name
	js := t.connect(t.stream(streamConfig(name)))
	arrivals := make(chan time.Time, 1)
	must.Get(t.consumer(name, plainConsumer).Consume(func(m jetstream.Msg) {
		if at := time.Now(); m.Ack() == nil {
			arrivals <- at
		}
	}))
	return func() (acknowledged, delivered time.Duration) {
		data := payload(lightBytes) // an archive would compress a repeated one
		began := time.Now()
		must.Get(js.Publish(t.Ctx, name+".load", data))
		acknowledged = time.Since(began)
		select {
		case at := <-arrivals:
			delivered = at.Sub(began)
		case <-time.After(ackTime):
			must.Fail("a message was not delivered")
		}
		return acknowledged, delivered
	}
}

// every makes a round trip at the start of each interval, for some time. It returns their times in seconds.
func (r roundTrip) every(interval, length time.Duration) (acknowledged, delivered []float64) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for range max(1, length/interval) {
		toAck, toDelivery := r()
		acknowledged, delivered = append(acknowledged, toAck.Seconds()), append(delivered, toDelivery.Seconds())
		<-ticker.C
	}
	return acknowledged, delivered
}

func (t *turn) latency() {
	acknowledged, delivered := t.newRoundTrip().every(time.Second/10, t.Length)
	t.add("acknowledged after", milliseconds, benchmark.Median(acknowledged))
	t.add("delivered after", milliseconds, benchmark.Median(delivered))
}

func (t *turn) idle() {
	t.Sleep(3 * t.Length) // the work of the start ends
	t.addFootprint(t.measure(func() { t.Sleep(lightFactor * t.Length) }))
}

// processorShare is the number of processors that were busy, on average.
func processorShare(used benchmark.Usage) float64 {
	return used.Processor.Seconds() / used.Elapsed.Seconds()
}

func (t *turn) addFootprint(used benchmark.Usage) {
	t.add("processor time", percent, processorShare(used)/replicas)
	t.add("resident memory", megabytes, float64(used.Resident)/replicas)
	t.add("resident memory without mapped files", megabytes, float64(used.Anonymous)/replicas)
}

func (t *turn) memory() {
	archiveBefore := t.archiveBytes()
	used, messages := t.lightLoad(time.Second / 10)
	t.addFootprint(used)
	if t.target == archived {
		t.add("added to the archive for each", benchmark.Kibibytes, float64(t.archiveBytes()-archiveBefore)/float64(messages*replicas))
	}
}

func (t *turn) wear() { t.wearEvery(time.Second) }

func (t *turn) wearEvery(interval time.Duration) {
	used, messages := t.lightLoad(interval)
	t.add("written for each", benchmark.Kibibytes, float64(used.Written)/float64(messages*t.cluster.Size))
}

// lightLoad makes a round trip in each interval. The first one is not measured.
func (t *turn) lightLoad(interval time.Duration) (_ benchmark.Usage, messages int) {
	trip := t.newRoundTrip()
	trip.every(interval, interval)
	used := t.meter()
	times, _ := trip.every(interval, lightFactor*t.Length)
	return used(), len(times)
}
