package simulation

import (
	"fmt"
	"slices"
	"testing"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/packet"
	"holdfast/protocol"
)

func TestQueuesConvertWholeThroughPowerFailures(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		w := calmWorld(t, seed, func(p *plan) {
			p.kinds, p.operated, p.devices = nil, true, true
			p.upgrades, p.oldLevel, p.power = true, feature.SharedQueues-1, 1
		})
		cutPower := func() {
			for _, h := range w.hosts {
				h.old = false
				h.crash()
				h.restart(0)
			}
			w.runUntil(w.now+8*second, nil)
		}
		add := func(id string, filter packet.Filter) *device {
			return w.addDevice(&device{id: id, version: packet.V5, persistent: true, filter: filter})
		}
		all := packet.Filter{Filter: "count", QoS: 2}
		counter, present, absent := add("counter", packet.Filter{}), add("present", all), add("absent", all)
		var sent []string
		// leaveInFlight returns while a subscriber waits for a PUBREL.
		leaveInFlight := func(d *device) {
			for range 20 {
				sent = append(sent, fmt.Sprint(len(sent)))
				counter.publish("count", sent[len(sent)-1], 2, false)
			}
			before := len(d.got)
			w.runUntil(w.now+second, func() bool { return len(d.got) > before })
		}
		w.runUntil(5*second, nil)
		leaveInFlight(absent)
		absent.off = true
		absent.hangUp()
		cutPower()
		if !w.allAtLevel(w.plan.oldLevel) || absent.holding.Len() == 0 {
			t.Fatal("no queue of the old level has QoS 2 in flight")
		}

		// Each power failure comes later, until one has followed the conversion.
		w.finalizing, w.plan.upgrades = true, false
		shares := func() bool { return w.leader().member.Machine().Account("").MQTT().Limits.AreShared() }
		for delay := int64(seed) * millisecond / 2; !shares() && delay < 10*second; delay *= 4 {
			leaveInFlight(present)
			asked := w.leader()
			asked.put(mailCall, func() { _ = asked.member.Finalize() }) // the level shows the result
			w.runUntil(w.now+delay, nil)
			cutPower()
		}
		if !w.allAtLevel(protocol.MaxLevel) || !shares() {
			t.Fatal("the queues were not converted")
		}
		leaveInFlight(present)
		cutPower()
		absent.off = false
		absent.reconnect()
		w.runUntil(w.now+5*second, nil)
		for _, d := range []*device{present, absent} {
			if got := d.payloads(); !slices.Equal(got, sent) {
				t.Errorf("%s has %q of %d messages", d.id, got, len(sent))
			}
		}
	})
}
