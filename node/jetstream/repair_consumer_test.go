package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// The ack of a later message would also acknowledge the corrupt one, which no client has seen.
func TestDeletionDoesNotMoveACorruptMessageBehindLaterOnes(t *testing.T) {
	f := withWork(t, 6, func(c *server.ConsumerConfig) { c.AckPolicy, c.MaxDeliver = server.AckAll, 1 })
	f.corrupt("ORDERS", 1)
	f.pull("ORDERS", "work", `{"batch":6,"expires":500000000}`)
	f.wait(time.Second)
	f.repair()
	f.corrupt("ORDERS", 3)
	f.want(f.pull("ORDERS", "work", "1"), "00000001")
	f.send(wire.APIPrefix+"STREAM.PURGE.ORDERS", "purged", "", `{"seq":3}`)
	in := f.pull("ORDERS", "work", "10")
	f.waitQuietly(time.Second)
	f.want(in, "")
	f.repair()
	f.want(in, "00000003 00000004 00000005 00000006")
}

// An interest stream removes the messages of a consumer without acks as it delivers them.
func TestCorruptMessageThatIsRemovedTakesNoOthersWithIt(t *testing.T) {
	f, stream, consumer := newFixture(t), orders(), work()
	stream.Retention, consumer.AckPolicy = server.InterestPolicy, server.AckNone
	f.createStream(stream)
	f.createConsumer("ORDERS", consumer)
	f.fill("orders.a", 5)
	f.corrupt("ORDERS", 3)
	log := f.captureLog()
	f.send(wire.APIPrefix+"STREAM.PURGE.ORDERS", "purged", "", `{"seq":3}`)
	in := f.pull("ORDERS", "work", "10")
	f.wait(time.Second)
	f.want(in, "00000004 00000005")
	if !strings.Contains(log.String(), "missed a corrupt message") {
		t.Errorf("the log has %q", log)
	}
}

// The client has given up by the time of a late repair, and would miss what its request then takes.
func TestNoWaitRequestWaitsOnlyBrieflyForARepair(t *testing.T) {
	const noWait = `{"batch":3,"no_wait":true}`
	for _, policy := range []server.AckPolicy{server.AckNone, server.AckExplicit} {
		f := withWork(t, 4, func(c *server.ConsumerConfig) { c.AckPolicy = policy })
		f.corrupt("ORDERS", 2)
		for _, want := range []string{"00000001 <408 Request Timeout>", "<408 Request Timeout>"} {
			in := f.pull("ORDERS", "work", noWait)
			f.wait(900 * time.Millisecond)
			f.want(in, want)
		}
		in := f.pull("ORDERS", "work", `{"batch":5,"no_wait":true}`)
		f.wait(200 * time.Millisecond)
		f.repair()
		f.want(in, "00000002 00000003 00000004 <404 No Messages>")
	}
}
