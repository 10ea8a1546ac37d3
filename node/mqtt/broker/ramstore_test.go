package broker

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/serving/frontend"
)

func TestLargeQueuesLeaveAStoreInRAMToSmallStreams(t *testing.T) {
	const budgetBytes, creditBytes = 400_000, 100_000
	r := newRig(t)
	r.createStream(server.StreamConfig{Name: "SMALL", Subjects: []string{"small"}, MaxMsgSize: -1})
	r.connect("absent", expiresAfter(3600)).listen("absent", 1).drop(packet.Error{})
	present := r.connect("present", expiresAfter(3600)).listen("present", 1)
	sender := r.connect("sender", nil)
	publish := func(topic, payload string) string {
		limit := budgetBytes - r.machine.LiveBytes()
		r.queue.AdmitMemory(frontend.MemoryBudget{Limit: limit, Reserve: 4 * creditBytes, Credit: creditBytes, StoreInRAM: true})
		sender.send(publishPacket(topic, payload, 1, nil))
		return sender.summary()
	}
	for range 60 {
		publish("absent", strings.Repeat("x", 10_000))
	}
	expect(t, "the response for the large queue", publish("absent", "x"), "PUBACK 0x97")
	expect(t, "the response for the small stream", publish("small", "x"), "PUBACK")
	expect(t, "the response for a client that keeps up", publish("present", "x"), "PUBACK")
	present.expect("present=x")
}

// ramDiskRig has a store in RAM whose disk is much larger than the memory budget, and an absent subscriber to "queued/#".
type ramDiskRig struct {
	*rig
	sender *client
}

const ramBudgetBytes = 16 << 20

func newRAMDiskRig(t *testing.T) *ramDiskRig {
	r := &ramDiskRig{rig: newRig(t)}
	r.broker.Limits = func() mqttlog.Limits {
		return Settings{}.SharedLimitsOf(r.broker.registry(), Sizes{
			Store: 1 << 30, Allowed: math.MaxInt64, Memory: ramBudgetBytes - r.machine.LiveBytes(), UsedMemory: r.machine.Memory(),
			Budget: ramBudgetBytes, IsStoreInRAM: true,
		})
	}
	r.broker.SettingsChanged(r.broker.Limits())
	r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"stored.>"}, MaxMsgSize: -1})
	r.connect("absent", expiresAfter(3600)).listen("queued/#", 1).leave()
	r.sender = r.connect("sender", nil)
	return r
}

// publish sends so many sixty-fourths of the budget, one in a second, on topics below a branch.
func (r *ramDiskRig) publish(branch string, parts int) {
	for i := range 4 * parts {
		r.queue.AdmitMemory(frontend.MemoryBudget{
			Limit: ramBudgetBytes - r.machine.LiveBytes(), Reserve: ramBudgetBytes / 8, Credit: ramBudgetBytes / 32, StoreInRAM: true,
		})
		p := publishPacket(fmt.Sprint(branch, "/", i), strings.Repeat("x", ramBudgetBytes/64/4), 1, nil)
		p.Retain = branch == "retained"
		r.sender.send(p)
		r.sender.expect("PUBACK")
		r.pass(time.Second / 4)
	}
}

func TestQueuesOnARAMDiskStopAtSevenEighthsOfTheBudget(t *testing.T) {
	for _, streamParts := range []int{0, 20, 40} {
		r := newRAMDiskRig(t)
		r.publish("stored", streamParts)
		r.publish("queued", 80)
		if parts := (r.machine.LiveBytes() + r.machine.Memory()) * 64 / ramBudgetBytes; parts < 52 || parts > 57 {
			t.Errorf("beside a stream of %d sixty-fourths of the budget, %d are in use", streamParts, parts)
		}
		s := r.broker.registry().Session("absent")
		lost := s.OpenCounts(0)[0]
		expect(t, "the cause", lost.Cause, mqttlog.FullQueue)
		expect(t, "the kept and the lost messages", s.Messages()+lost.Messages, 4*80)
	}
}

func TestQueuesOnARAMDiskKeepASixteenthBesideLargeStreams(t *testing.T) {
	r := newRAMDiskRig(t)
	r.publish("stored", 57)
	r.publish("queued", 3)
	expect(t, "the queue", r.broker.registry().Session("absent").Messages(), 4*3)
}

func TestRetainedMessagesKeepTheirBoundOnARAMDisk(t *testing.T) {
	r := newRAMDiskRig(t)
	r.publish("retained", 48)
	_, bytes := mqttlog.MaxRetained(r.broker.registry().Limits)
	expect(t, "the bound", bytes, 1<<30/8)

	sizes := Sizes{Store: 1 << 30, Allowed: 10 << 20, Memory: 1 << 30, Budget: 1 << 30, IsStoreInRAM: true}
	_, bytes = mqttlog.MaxRetained(Settings{QueueBytes: 1 << 30}.SharedLimitsOf(nil, sizes))
	expect(t, "the bound with a setting beyond the account's quota", bytes, 5<<20)
}
