package jetstream

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// backloggedBus has one client that does not read.
type backloggedBus struct {
	*fakeBus
	stalledInbox string
}

func (b *backloggedBus) WatchInbox(_, inbox string) (unsentBytes, queuedMessages, queuedBytes int64, isHere, isRouted bool) {
	return 16 << 20, 0, 0, inbox == b.stalledInbox, false
}

func TestAStandbyWorkerGetsOnlyWhatASlowWorkerHasNotAskedFor(t *testing.T) {
	bus := &backloggedBus{}
	f := newFixture(t, func(o *Options) {
		bus.fakeBus = o.Bus.(*fakeBus)
		o.Bus = bus
	})
	f.createStream(orders())
	f.createConsumer("ORDERS", grouped(server.PriorityPrioritized))
	slow := f.pull("ORDERS", "work", `{"batch":5,"group":"g"}`)
	bus.stalledInbox = slow
	standby := f.pull("ORDERS", "work", `{"batch":10,"group":"g","priority":5}`)
	for range 8 {
		f.publish("orders.a", strings.Repeat("x", 600_000))
	}
	f.wait(time.Second)
	if ofSlow, ofStandby := len(f.take(slow)), len(f.take(standby)); ofSlow != 0 || ofStandby != 3 {
		t.Fatalf("the slow worker has got %d messages, and the standby %d", ofSlow, ofStandby)
	}
	bus.stalledInbox = ""
	f.wait(time.Second)
	if ofSlow := len(f.take(slow)); ofSlow != 5 {
		t.Errorf("the slow worker has got %d messages after it has read again", ofSlow)
	}
}
