package jetstream

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// A client may say "never" with the longest duration there is.
func TestTheLongestDurationsAreForEver(t *testing.T) {
	const ever = time.Duration(math.MaxInt64)
	f := withWork(t, 2, func(c *server.ConsumerConfig) {
		c.InactiveThreshold, c.AckWait, c.MaxDeliver, c.MaxRequestExpires = ever, ever, 1, ever
	})
	f.createConsumer("ORDERS", pusher(func(c *server.ConsumerConfig) {
		c.InactiveThreshold, c.Heartbeat, c.BackOff, c.MaxDeliver = ever, ever, []time.Duration{ever}, 2
	}))
	f.want("deliver.here", "00000001 00000002")
	request := fmt.Sprintf(`{"batch":3,"expires":%d,"idle_heartbeat":%d}`, ever, ever/2)
	inbox := f.pull("ORDERS", "work", request)
	f.ack(f.want(inbox, "00000001 00000002")[0], "-NAK")
	f.wait(time.Minute)
	if info := f.info("ORDERS", "work"); info.NumWaiting != 1 || info.NumAckPending != 1 {
		t.Errorf("info %+v", info)
	}
	f.bus.deaf["deliver.here"] = true // which begins the time of its inactivity
	f.wait(time.Minute)
	if f.machine.Consumer("ORDERS", "push") == nil {
		t.Error("removed before its threshold")
	}
	f.want(inbox, "")
	f.want("deliver.here", "")
}

// What several ask for together may be more than a number holds.
func TestManyMayAskForAllThereIs(t *testing.T) {
	f := withWork(t, 0, func(c *server.ConsumerConfig) { c.MaxAckPending = 2 })
	all := fmt.Sprintf(`{"batch":%d}`, math.MaxInt)
	first, second := f.pull("ORDERS", "work", "2"), f.pull("ORDERS", "work", all)
	f.pull("ORDERS", "work", all)
	f.fill("orders.a", 3)
	f.want(first, "00000001")
	f.want(second, "00000002")
	f.pull("ORDERS", "work", "3")
	f.want(f.pull("ORDERS", "work", `{"batch":1,"no_wait":true}`), "<408 Requests Pending>")
}
