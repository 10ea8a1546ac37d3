package simulation

import (
	"fmt"
	"slices"
	"testing"

	"holdfast/internal/mqtt/packet"
)

func TestEachCopyWithQoS2ArrivesOnceWhileNodesCrash(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		w := calmWorld(t, seed, func(p *plan) {
			p.hosts, p.kinds = 3, nil
			p.operated, p.devices = true, true
		})
		counter := w.addDevice(&device{id: "counter", version: packet.V5, persistent: true})
		flows := &device{id: "flows", version: packet.V5, persistent: true}
		filters := []string{"count", "+", "#"}
		flows.online = func(int) { // as Node-RED does at each connect
			for i, filter := range filters {
				properties := &packet.Properties{SubscriptionIDs: []uint32{uint32(i + 1)}}
				flows.socket.write(packet.Packet{Type: packet.Subscribe, ID: uint16(i + 1), Filters: []packet.Filter{{Filter: filter, QoS: 2}}, Properties: properties})
			}
		}
		w.addDevice(flows)
		w.runUntil(8*second, nil)

		var want []string
		for round := range 4 {
			for i := range 20 {
				payload := fmt.Sprint(round, ".", i)
				counter.publish("count", payload, 2, false)
				want = append(want, slices.Repeat([]string{payload}, len(filters))...)
			}
			// The crash comes between the copies of a message, or just behind them.
			crashAt := len(flows.got) + 1 + w.random.IntN(30)
			w.runUntil(w.now+second, func() bool { return len(flows.got) >= crashAt })
			victim := []*host{flows.socket.process.host, w.leader().host}[round%2]
			victim.crash()
			victim.restart(0)
			w.runUntil(w.now+15*second, nil)
		}
		if got := flows.payloads(); !slices.Equal(got, want) {
			t.Errorf("the client has got\n%q, want\n%q", got, want)
		}
	})
}
