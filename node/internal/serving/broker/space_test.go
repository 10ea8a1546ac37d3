package broker

import (
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
)

// Space implements device.Pacer.
func (c *client) Space() int {
	if c.hasNoSpace {
		return 0
	}
	return sliceBytes
}

func TestMessagesWaitInTheirQueueUntilTheSocketHasSpace(t *testing.T) {
	withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
		stuck, publisher := r.connect("stuck", properties).listen("a", 1), r.connect("p", nil)
		stuck.hasNoSpace = true
		for i := range 3 {
			publisher.send(publishPacket("a", fmt.Sprint(i), 1, nil))
			publisher.expect("PUBACK")
		}
		expect(t, "messages in its socket", len(stuck.received), 0)
		stuck.hasNoSpace = false
		stuck.drain()
		stuck.expect("a=0, a=1, a=2")
	})
}

func TestWithAFullHeapSlowClientsHaveNoShareBeyondTheBoundOfAll(t *testing.T) {
	r := newRig(t)
	r.broker.IsHeapFull = func() bool { return true }
	publisher := r.connect("p", nil)
	fill := func(topic, payload string, messages int) {
		r.connect(topic, nil).listen(topic, 1).hasNoSpace = true
		for range messages {
			publisher.send(publishPacket(topic, payload, 1, nil))
			publisher.expect("PUBACK")
		}
	}
	large := strings.Repeat("x", rigPacketBytes/2)
	for i := range maxAllLiveBytes / maxLiveBytes {
		fill(fmt.Sprint("large", i), large, maxLiveBytes/len(large))
	}
	before := r.broker.host.liveBytes
	fill("small", "x", 100)
	if more := r.broker.host.liveBytes - before; before < maxAllLiveBytes || more == 0 || more > 2*messageOverhead {
		t.Errorf("the queues hold %d bytes and then %d more, want the bound and then one message", before, more)
	}
}
