package simulation

import (
	"fmt"
	"slices"
	"testing"

	"holdfast/internal/mqtt/packet"
)

// The member sees the same whether the others are down, or go on without it.
func TestDevicesOfAMemberWithoutAMajorityKeepQoS0AndLoseNothing(t *testing.T) {
	t.Parallel()
	const outage = 20 * second
	isolate := func(w *world, survivor *host) { w.blockFor(survivor, w.waysOf(survivor), outage, func() {}) }
	crashOthers := func(w *world, survivor *host) {
		for _, h := range w.hosts {
			if h != survivor {
				h.crash()
				h.restart(outage)
			}
		}
	}
	leader := func(w *world) *host { return w.leader().host }
	for name, test := range map[string]struct {
		survivor func(*world) *host
		fault    func(*world, *host)
	}{
		"isolated leader": {leader, isolate}, "isolated follower": {(*world).follower, isolate},
		"last leader": {leader, crashOthers}, "last follower": {(*world).follower, crashOthers},
	} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			w := deviceWorld(t, 3)
			h := test.survivor(w)
			readings := packet.Filter{Filter: "reading", QoS: 2}
			viewer := w.addDevice(&device{id: "viewer", version: packet.V311, home: h, filter: readings})
			panel := w.addDevice(&device{id: "panel", version: packet.V5, home: h, persistent: true, filter: readings})
			sensor := w.addDevice(&device{id: "sensor", version: packet.V311, home: h, persistent: true})
			beacon := w.addBeacon(&device{id: "beacon", version: packet.V311, home: h})
			w.runUntil(w.now+2*second, nil)

			test.fault(w, h)
			w.runUntil(w.now+13*second, nil)
			if !sensor.isConnected() {
				t.Fatal("the sensor does not get in")
			}
			sensor.publish("reading", "stored", 2, false)
			sensor.publish("reading", "live", 0, false)
			w.runUntil(w.now+second, nil)
			if got := slices.Concat(viewer.payloads(), panel.payloads()); !slices.Equal(got, []string{"live", "live"}) {
				t.Errorf("during the outage the subscribers get %q", got)
			}
			if sensor.sent[0].acknowledged {
				t.Error("a message is acknowledged without a majority")
			}

			w.runUntil(w.now+25*second, nil)
			late := w.addDevice(&device{id: "late", version: packet.V5, filter: packet.Filter{Filter: "state/#", QoS: 1}})
			w.runUntil(w.now+second, nil)
			if got := panel.payloads(); !slices.Equal(got, []string{"live", "stored"}) {
				t.Errorf("afterwards the panel has %q", got)
			}
			if got, want := late.payloads(), fmt.Sprint("online ", beacon.socket.number); !slices.Equal(got, []string{want}) {
				t.Errorf("afterwards %q is retained, want %q", got, want)
			}
		})
	}
}

func TestADeviceThatPrefersAnIsolatedMemberFindsTheMajority(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	w := deviceWorld(t, 3)
	addresses := []*host{w.follower(), w.leader().host}
	early := w.addDevice(&device{id: "early", version: packet.V311, addresses: addresses})
	w.runUntil(w.now+second, nil)
	w.blockFor(addresses[0], w.waysOf(addresses[0]), 100*second, func() {})
	wantMajority := func(d *device, within int64) {
		w.runUntil(w.now+within, nil)
		if !d.isConnected() || d.socket.process.host != addresses[1] {
			t.Errorf("%s has not reached the majority", d.id)
		}
	}
	wantMajority(early, 13*second)
	wantMajority(w.addDevice(&device{id: "newcomer", version: packet.V311, addresses: addresses}), 65*second)
}
