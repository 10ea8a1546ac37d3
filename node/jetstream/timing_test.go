package jetstream

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// arrivals lets time pass as a node does, which wakes for ticks and when the front end asks for it.
// Each turn is a little late. It returns how long after the call each message to a subject was sent.
func (f *fixture) arrivals(to string, d time.Duration) (after []time.Duration, turns int) {
	const tick, late = int64(20 * time.Millisecond), int64(300 * time.Microsecond)
	began := f.node.now
	for nextTick := began + tick/3; f.node.now < began+int64(d); turns++ {
		at := nextTick
		if wake := f.door.Wake(); wake != 0 {
			at = min(at, wake)
		}
		if f.node.now = max(at, f.node.now) + late; f.node.now >= nextTick {
			nextTick += tick
			f.door.Tick(f.node.now)
		}
		f.run()
		for range f.take(to) {
			after = append(after, time.Duration(f.node.now-began))
		}
	}
	return after, turns
}

// wantEvery expects count messages, each at most 3 ms after a multiple of the interval.
func (f *fixture) wantEvery(to string, interval time.Duration, count int) {
	f.Helper()
	after, _ := f.arrivals(to, time.Duration(count)*interval+interval/2)
	if len(after) != count {
		f.Fatalf("%d messages, want %d: %v", len(after), count, after)
	}
	for i, at := range after {
		if late := at - time.Duration(i+1)*interval; late < 0 || late > 3*time.Millisecond {
			f.Fatalf("message %d comes after %v", i+1, at)
		}
	}
}

func TestDeadlinesAreMetBetweenTicks(t *testing.T) {
	const interval = 107 * time.Millisecond
	t.Run("expiry of a pull", func(t *testing.T) {
		f := withWork(t, 0)
		f.wantEvery(f.pull("ORDERS", "work", fmt.Sprintf(`{"batch":1,"expires":%d}`, interval)), interval, 1)
	})
	t.Run("heartbeats of a pull", func(t *testing.T) {
		f := withWork(t, 0)
		f.wantEvery(f.pull("ORDERS", "work", fmt.Sprintf(`{"batch":1,"expires":%d,"idle_heartbeat":%d}`, time.Hour, interval)), interval, 100)
	})
	t.Run("heartbeats of a push consumer", func(t *testing.T) {
		f := withWork(t, 0)
		f.createConsumer("ORDERS", pusher(func(c *server.ConsumerConfig) { c.Heartbeat = interval }))
		f.wantEvery("deliver.here", interval, 100)
	})
	t.Run("redelivery", func(t *testing.T) {
		f := withWork(t, 1, func(c *server.ConsumerConfig) { c.AckWait = interval })
		inbox := f.pull("ORDERS", "work", "2")
		f.want(inbox, "00000001")
		f.wantEvery(inbox, interval, 1)
	})
}

func TestMissedHeartbeatsAreNotMadeUpFor(t *testing.T) {
	f := withWork(t, 0)
	inbox := f.pull("ORDERS", "work", fmt.Sprintf(`{"batch":1,"expires":%d,"idle_heartbeat":%d}`, time.Hour, 100*time.Millisecond))
	f.node.now += int64(900 * time.Millisecond)
	if after, _ := f.arrivals(inbox, 80*time.Millisecond); len(after) != 1 {
		t.Errorf("heartbeats after a pause: %v", after)
	}
}

func TestTinyIntervalsDoNotKeepANodeBusy(t *testing.T) {
	f := withWork(t, 0)
	inbox := f.pull("ORDERS", "work", fmt.Sprintf(`{"batch":1,"expires":%d,"idle_heartbeat":1}`, time.Hour))
	if after, turns := f.arrivals(inbox, time.Second); len(after) > 51 || turns > 102 {
		t.Errorf("%d heartbeats and %d turns in a second", len(after), turns)
	}
}

func TestInactivityCountsFromALateAck(t *testing.T) {
	f := withWork(t, 1, func(c *server.ConsumerConfig) { c.InactiveThreshold, c.AckWait = time.Second, 10*time.Second })
	delivery := f.want(f.pull("ORDERS", "work", "1"), "00000001")[0]
	f.wait(3200 * time.Millisecond)
	f.ack(delivery, "")
	if f.wait(time.Second); f.machine.Consumer("ORDERS", "work") == nil {
		t.Fatal("the consumer is removed before its threshold")
	}
	if f.wait(600 * time.Millisecond); f.machine.Consumer("ORDERS", "work") != nil {
		t.Error("the consumer outlives its threshold")
	}
}
