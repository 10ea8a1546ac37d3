package jetstream

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
)

// A node that reads for as long as an election timeout loses the lead, and so would the next
// that leads. What is slow to read is delivered in small portions.
func TestSlowReadsDoNotHoldUpTheLeader(t *testing.T) {
	const messages = 3000
	f := withWork(t, 0, func(c *server.ConsumerConfig) { c.MaxAckPending = messages })
	for range messages {
		f.handle(&Message{Subject: []byte("orders.a")})
	}
	f.run()
	f.bus.quiet, f.bus.count = true, 0
	f.node.reading = int64(time.Millisecond)
	f.send(wire.NextPrefix+"ORDERS.work", f.inbox(), "", fmt.Sprint(messages))
	longest := int64(0)
	for turn := 0; turn < messages && f.bus.count < messages; turn++ {
		f.node.now += int64(time.Millisecond)
		f.flush()
		before := f.node.now
		f.commit()
		longest = max(longest, f.node.now-before)
	}
	if longest > int64(300*time.Millisecond) {
		t.Errorf("held up for %v", time.Duration(longest))
	}
	if f.bus.count != messages {
		t.Errorf("%d deliveries, want %d", f.bus.count, messages)
	}
}
