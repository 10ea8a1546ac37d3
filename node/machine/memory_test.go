package machine

import (
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
	"holdfast/test/tier"
)

// memoryLoad adds many things of one kind to a machine.
type memoryLoad struct {
	name  string
	count int // in the benchmark; the test takes a tenth
	// served: the estimate includes what the front end and the NATS server keep.
	served bool
	// prepare does what is not measured, and returns what adds count things.
	prepare func(w *world, count int) (add func())
}

// inEntries adds count commands, perEntry in each entry.
func (w *world) inEntries(count, perEntry int, command func(i int)) {
	for from := 0; from < count; from += perEntry {
		w.now += 1_000_003
		w.batch.Reset(w.now)
		for i := from; i < min(from+perEntry, count); i++ {
			command(i)
		}
		w.applyAgain()
		for _, r := range w.results.Slots {
			if r.Err != nil {
				w.t.Fatal(r.Err)
			}
		}
	}
	w.batch.Reset(w.now)
}

// publishes is a load of messages to one stream.
func publishes(perEntry int, change func(*server.StreamConfig), message func(i int) (subject string, header []byte)) func(*world, int) func() {
	return func(w *world, count int) func() {
		s := w.stream("M", func(c *server.StreamConfig) { c.Duplicates = time.Hour }, change)
		payload := make([]byte, 128)
		return func() {
			w.inEntries(count, perEntry, func(i int) {
				subject, header := message(i)
				w.batch.Publish(s.Incarnation(), []byte(subject), header, payload)
			})
		}
	}
}

func asItIs(*server.StreamConfig) {}

func fewSubjects(i int) (string, []byte) { return fmt.Sprintf("m.%d", i*7919%200), nil }

func keysOf(length int) func(int) (string, []byte) {
	return func(i int) (string, []byte) {
		key := fmt.Sprintf("m.%08x.%d.", uint32(i)*2654435761, i)
		return key + strings.Repeat("k", length-len(key)), nil
	}
}

func withID(i int) (string, []byte) { return "m.a", header(server.JSMsgId, fmt.Sprintf("%022d", i)) }

func pendingDeliveries(w *world, count int) func() {
	publishes(benchBatch, asItIs, fewSubjects)(w, count)()
	c := w.consumer(w.machine.Stream("M"), server.ConsumerConfig{AckPolicy: server.AckExplicit, MaxAckPending: -1, AckWait: time.Hour})
	return func() { w.inEntries(count/100, 1, func(int) { w.batch.Deliver(c.Incarnation(), 100, 0) }) }
}

func blockedKeys(w *world, count int) func() {
	publishes(benchBatch, asItIs, func(i int) (string, []byte) { return keysOf(28)(i / 2) })(w, 2*count)()
	c := w.consumer(w.machine.Stream("M"), orderedBy("subject"))
	return func() { w.inEntries(count/100, 1, func(int) { w.batch.Deliver(c.Incarnation(), 100, 0) }) }
}

func manySchedules(w *world, count int) func() {
	s := w.stream("M", func(c *server.StreamConfig) { c.AllowMsgSchedules, c.AllowRollup = true, true })
	h := header(server.JSSchedulePattern, "@every 1h", server.JSScheduleTarget, "m.target")
	return func() {
		w.inEntries(count, benchBatch, func(i int) {
			subject, _ := keysOf(28)(i)
			w.batch.Preface(PrefaceSchedule, uint64(w.now+int64(time.Hour)), 0)
			w.batch.Publish(s.Incarnation(), []byte(subject), h, nil)
		})
		expect(w.t, "schedules", s.schedules.Len(), count)
	}
}

func manyStreams(w *world, count int) func() {
	return func() {
		w.inEntries(count, 100, func(i int) { w.batch.CreateStream(w.normalStream(streamConfig(fmt.Sprintf("S%d", i)))) })
	}
}

func manyFilteredConsumers(w *world, count int) func() {
	s := w.stream("M", func(c *server.StreamConfig) { c.MaxConsumers = count })
	return func() {
		w.inEntries(count, 100, func(i int) {
			config := server.ConsumerConfig{Durable: fmt.Sprintf("c%d", i), AckPolicy: server.AckExplicit, FilterSubject: fmt.Sprintf("m.%d", i)}
			normal, err := NormalizeConsumer(&config, s.Config(), Limits{}, false)
			if err != nil {
				w.t.Fatal(err)
			}
			w.batch.CreateConsumer(s.Incarnation(), normal, server.ActionCreate)
		})
	}
}

var memoryLoads = []memoryLoad{
	{name: "message", count: 1_000_000, prepare: publishes(benchBatch, asItIs, fewSubjects)},
	{name: "message alone in its entry", count: 1_000_000, prepare: publishes(1, asItIs, fewSubjects)},
	{name: "message with history", count: 1_000_000, prepare: publishes(benchBatch, func(c *server.StreamConfig) { c.MaxMsgsPer = 1 << 20 }, fewSubjects)},
	{name: "message with TTL", count: 1_000_000, prepare: publishes(benchBatch, func(c *server.StreamConfig) { c.AllowMsgTTL = true },
		func(i int) (string, []byte) { return "m.a", header(server.JSMessageTTL, fmt.Sprint(3600+i%1000)) })},
	{name: "message with ID of 22 bytes", count: 1_000_000, prepare: publishes(benchBatch, asItIs, withID)},
	{name: "key of 28 bytes", count: 1_000_000, prepare: publishes(benchBatch, asItIs, keysOf(28))},
	{name: "key of 1000 bytes", count: 100_000, prepare: publishes(benchBatch, asItIs, keysOf(1000))},
	{name: "schedule", count: 250_000, prepare: manySchedules},
	{name: "pending delivery", count: 1_000_000, prepare: pendingDeliveries},
	{name: "pending delivery that blocks its key", count: 500_000, prepare: blockedKeys},
	{name: "stream", count: 10_000, served: true, prepare: manyStreams},
	{name: "consumer", count: 10_000, served: true, prepare: manyFilteredConsumers},
}

func newMemoryWorld(t testing.TB) *world {
	w := newWorld(t)
	w.machine = New(Options{})
	return w
}

// measure returns by how many bytes each thing raised the heap and the estimate.
func (l *memoryLoad) measure(t testing.TB, count int) (heap, estimate float64) {
	w := newMemoryWorld(t)
	add := l.prepare(w, count)
	sample := func() (float64, float64) {
		w.batch, w.results = Batch{}, Results{}
		w.batch.Reset(w.now)
		w.machine.Checkpoint()
		return float64(heapBytes()), float64(w.machine.Memory())
	}
	heapBefore, estimateBefore := sample()
	add()
	heap, estimate = sample()
	runtime.KeepAlive(w)
	return (heap - heapBefore) / float64(count), (estimate - estimateBefore) / float64(count)
}

// BenchmarkMemory measures the table in docs/reference/performance.md.
func BenchmarkMemory(b *testing.B) {
	for _, load := range memoryLoads {
		b.Run(load.name, func(b *testing.B) {
			var heap, estimate float64
			for b.Loop() {
				heap, estimate = load.measure(b, load.count)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(heap, "heap-B/each")
			b.ReportMetric(estimate, "counted-B/each")
		})
	}
}

func TestTheMemoryEstimateCoversTheHeap(t *testing.T) {
	tier.Long(t)
	for _, load := range memoryLoads {
		most := 2.5 // names and IDs count twice
		if load.served {
			most = 6
		}
		if heap, estimate := load.measure(t, load.count/10); estimate < heap*0.9 || estimate > heap*most {
			t.Errorf("%s: %.1f bytes on the heap, %.1f estimated", load.name, heap, estimate)
		}
	}
}

// restoredFrom returns the machine of a world's first checkpoint.
func restoredFrom(w *world, puts []protocol.Pair) *Machine {
	m, err := Restore(Options{}, w.index, 0, w.machine.Stamp(), func(yield func(key, value []byte) error) error {
		for _, p := range puts {
			if err := yield(p.Key, p.Value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	return m
}

func TestTheMemoryEstimateSurvivesARestartAndEndsWithTheStreams(t *testing.T) {
	for _, load := range memoryLoads {
		w := newMemoryWorld(t)
		load.prepare(w, load.count/50)()
		puts, _ := w.machine.Checkpoint()
		restored := restoredFrom(w, puts).Memory()
		if before := w.machine.Memory(); math.Abs(float64(restored-before)) > float64(before)/8 {
			t.Errorf("%s: %d bytes before a restart, %d after it", load.name, before, restored)
		}
		for _, s := range w.machine.Streams() {
			w.batch.DeleteStream(s.Incarnation())
		}
		w.apply()
		w.machine.Dead(w.index)
		w.machine.Checkpoint()
		expect(t, load.name+": bytes without streams", w.machine.Memory(), 0)
	}
}

// Overwrites, checkpoints and partial purges repack, chain and drop blocks.
func TestTheMemoryEstimateDoesNotDrift(t *testing.T) {
	w := newWorld(t)
	s := w.stream("M", func(c *server.StreamConfig) { c.MaxMsgsPer = 2 })
	for round := range 50 {
		w.inEntries(200, 20, func(i int) {
			w.batch.Publish(s.Incarnation(), fmt.Appendf(nil, "m.%d.%d", i%3, (i*i+round)%97), nil, nil)
		})
		if round%7 == 0 {
			w.batch.PurgeStream(s.Incarnation(), server.JSApiStreamPurgeRequest{Subject: "m.1.*"})
			w.apply()
		}
		w.machine.Checkpoint()
		blocks := int64(0)
		for _, b := range blocksOf(s) {
			blocks += ram.BlockBytes + ram.TextBytes(fieldOf(b, "page").Cap()) + int64(4*fieldOf(b, "next").Cap())
			if !fieldOf(b, "kept").IsNil() {
				blocks += ram.KeptRowsBytes
			}
		}
		names := int64(0)
		for name := range peek(s, "messages.subjects.ids").Interface().(map[string]uint32) {
			names += ram.TextBytes(len(name))
		}
		expect(t, "blocks", peek(s, "messages.index.blockBytes").Int(), blocks)
		expect(t, "names", peek(s, "messages.subjects.nameBytes").Int(), names)
		expect(t, "total", w.machine.Memory(), measureStream(s)+w.machine.memory.entries)
	}
}

func TestMessageIDsOfABurstGiveTheirMemoryBack(t *testing.T) {
	w := newMemoryWorld(t)
	publishes(benchBatch, func(c *server.StreamConfig) { c.MaxMsgs = 1 }, withID)(w, 50_000)()
	full := w.machine.Memory()
	for i := range 20 { // the window is never empty
		w.pass(40 * time.Minute)
		w.publish(w.machine.Stream("M"), "m.a", server.JSMsgId, fmt.Sprint(i))
	}
	if left := w.machine.Memory(); left > full/20 {
		t.Errorf("%d of %d bytes are left", left, full)
	}
}

func TestNearTheMemoryLimitFiltersScanInsteadOfIndexing(t *testing.T) {
	w := newMemoryWorld(t)
	publishes(benchBatch, asItIs, func(i int) (string, []byte) { return fmt.Sprintf("m.%d.%d.x.y", i%10, i), nil })(w, 2000)()
	s := w.machine.Stream("M")
	ask := func(tables int) {
		t.Helper()
		expect(t, "subjects", len(s.Subjects("m.3.>")), 200)
		expect(t, "subjects", len(s.Subjects("m.3.13.>")), 1)
		last, _ := s.Last("m.3.13.x.*")
		expect(t, "last", last.Seq, 14)
		expect(t, "tables", prefixIndexes(s), tables)
	}
	ask(3)
	w.machine.LimitMemory(w.machine.Memory())
	w.machine.ForgetHeads()
	ask(1)
}

// A subject list that grows by append is allocated five times over.
func TestRestoreAllocatesLittleMoreThanTheState(t *testing.T) {
	w := newMemoryWorld(t)
	publishes(benchBatch, asItIs, keysOf(28))(w, 50_000)()
	puts, _ := w.machine.Checkpoint()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	m := restoredFrom(w, puts)
	runtime.ReadMemStats(&after)
	if allocated := int64(after.TotalAlloc - before.TotalAlloc); allocated > m.Memory()*5/4 {
		t.Errorf("a restore allocates %d bytes for a state of %d", allocated, m.Memory())
	}
}

func TestWhichMessagesReplaceOthers(t *testing.T) {
	for name, test := range map[string]struct {
		change  func(*server.StreamConfig)
		subject string
		header  []byte
		want    bool
	}{
		"no limit":          {asItIs, "m.a", nil, false},
		"duplicate":         {asItIs, "m.b", header(server.JSMsgId, "1"), true},
		"overwrite":         {func(c *server.StreamConfig) { c.MaxMsgsPer = 1 }, "m.a", nil, true},
		"overwrite with ID": {func(c *server.StreamConfig) { c.MaxMsgsPer = 1 }, "m.a", header(server.JSMsgId, "2"), false},
		"new key":           {func(c *server.StreamConfig) { c.MaxMsgsPer = 1 }, "m.b", nil, false},
		"longer history":    {func(c *server.StreamConfig) { c.MaxMsgsPer = 5 }, "m.a", nil, false},
		"key deleted":       {func(c *server.StreamConfig) { c.MaxMsgsPer = 5 }, "m.a", header("KV-Operation", "DEL"), true},
		"no such key":       {func(c *server.StreamConfig) { c.MaxMsgsPer = 5 }, "m.b", header("KV-Operation", "DEL"), false},
		"rollup":            {func(c *server.StreamConfig) { c.AllowRollup = true }, "m.a", header(server.JSMsgRollup, "sub"), true},
		"rollup of nothing": {func(c *server.StreamConfig) { c.AllowRollup = true }, "m.b", header(server.JSMsgRollup, "sub"), false},
		"at max_msgs":       {func(c *server.StreamConfig) { c.MaxMsgs = 1 }, "m.b", nil, true},
		"below max_msgs":    {func(c *server.StreamConfig) { c.MaxMsgs = 2 }, "m.b", nil, false},
		"at max_bytes":      {func(c *server.StreamConfig) { c.MaxBytes = 100 }, "m.b", nil, true},
	} {
		w := newWorld(t)
		s := w.stream("M", test.change)
		w.publish(s, "m.a", server.JSMsgId, "1")
		expect(t, name, Replaces(s, []byte(test.subject), test.header), test.want)
	}
}
