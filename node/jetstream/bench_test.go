package jetstream

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/serving/frontend"
)

// BenchmarkPublish is a 128-byte publish from the bus to its PubAck, the state
// machine included, in batches as they form under load.
func BenchmarkPublish(b *testing.B) {
	f := newFixture(b)
	f.createStream(orders())
	f.bus.quiet = true
	m := Message{Subject: []byte("orders.a"), Reply: []byte("_INBOX.0123456789.abcdef"), Payload: make([]byte, 128)}
	const chunk = 500
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += chunk {
		for range min(chunk, b.N-n) {
			f.handle(&m)
		}
		f.run()
		f.node.now += 1000
	}
	b.StopTimer()
	if f.bus.count < b.N {
		b.Fatalf("%d of %d answered", f.bus.count, b.N)
	}
}

// BenchmarkDeliverAndAck is a 128-byte message from the pull request to the
// acknowledgement, the state machine included.
func BenchmarkDeliverAndAck(b *testing.B) {
	f := newFixture(b)
	f.createStream(orders())
	config := work()
	config.MaxAckPending = 100_000
	f.createConsumer("ORDERS", config)
	f.bus.quiet = true
	m := Message{Subject: []byte("orders.a"), Payload: make([]byte, 128)}
	for n := 0; n < b.N; n++ {
		f.handle(&m)
		if n%1000 == 999 {
			f.run()
		}
	}
	f.run()
	const batch = 500
	subjects := make([][]byte, 0, batch)
	request := []byte(fmt.Sprintf(`{"batch":%d}`, batch))
	next := []byte(wire.NextPrefix + "ORDERS.work")
	recorder := &ackRecorder{fakeBus: f.bus, subjects: &subjects}
	f.reconfigure(func(o *Options) { o.Bus = recorder })
	b.ReportAllocs()
	b.ResetTimer()
	for done := 0; done < b.N; done += batch {
		recorder.count = 0
		f.handle(&Message{Subject: next, Reply: []byte("_INBOX.0123456789.abcdef"), Payload: request})
		f.run()
		for _, subject := range subjects[:recorder.count] {
			f.handle(&Message{Subject: subject})
		}
		f.run()
		f.node.now += 1000
	}
	b.StopTimer()
	f.wait(frontend.LazyDelay) // the last acks wait for company
	if state := f.machine.Consumer("ORDERS", "work").State(); state.AckFloor.Stream != uint64(b.N) {
		b.Fatalf("%d of %d acknowledged", state.AckFloor.Stream, b.N)
	}
}

// ackRecorder keeps the reply subjects of deliveries, in memory that it reuses.
type ackRecorder struct {
	*fakeBus
	subjects *[][]byte
	count    int
}

func (r *ackRecorder) Deliver(_, reply, _, _ []byte) {
	all := *r.subjects
	if r.count == len(all) {
		all = append(all, make([]byte, 0, 128))
		*r.subjects = all
	}
	end := len(reply)
	for i, c := range reply {
		if c == '@' {
			end = i
			break
		}
	}
	all[r.count] = append(all[r.count][:0], reply[:end]...)
	r.count++
}

// BenchmarkCreateStream is what an API request costs.
func BenchmarkCreateStream(b *testing.B) {
	f := newFixture(b)
	f.bus.quiet = true
	for n := 0; n < b.N; n++ {
		name := fmt.Sprintf("S%d", n)
		f.send(wire.APIPrefix+"STREAM.CREATE."+name, "reply", "", fmt.Sprintf(`{"name":%q,"subjects":[%q],"storage":"file"}`, name, name))
		f.run()
	}
	if len(f.machine.Streams()) != b.N {
		b.Fatal("not created")
	}
}

// BenchmarkInfoWithSubjects is the time for which a list of all subjects holds up the loop.
func BenchmarkInfoWithSubjects(b *testing.B) {
	for _, subjects := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint("subjects=", subjects), func(b *testing.B) {
			f := newFixture(b)
			f.createStream(orders())
			f.bus.quiet = true
			for i := range subjects {
				if f.handle(&Message{Subject: fmt.Append(nil, "orders.", i)}); i%1000 == 999 {
					f.run()
				}
			}
			for b.Loop() {
				f.send(wire.APIPrefix+"STREAM.INFO.ORDERS", "reply", "", `{"subjects_filter":">"}`)
				f.run()
			}
		})
	}
}

// BenchmarkDeliverWithoutAcks is a 128-byte message that an ordered consumer reads from a backlog.
func BenchmarkDeliverWithoutAcks(b *testing.B) {
	f := newFixture(b)
	f.createStream(orders())
	f.createConsumer("ORDERS", server.ConsumerConfig{Durable: "work"})
	f.bus.quiet = true
	m := Message{Subject: []byte("orders.a"), Payload: make([]byte, 128)}
	for n := range b.N {
		if f.handle(&m); n%1000 == 999 {
			f.run()
		}
	}
	f.run()
	b.ReportAllocs()
	b.ResetTimer()
	for done := 0; done < b.N; done += 500 {
		f.pull("ORDERS", "work", "500")
	}
	if given := f.machine.Consumer("ORDERS", "work").LastGiven(); given != uint64(b.N) {
		b.Fatalf("%d of %d delivered", given, b.N)
	}
}
