package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
)

func (d *device) payloads() (payloads []string) {
	for _, a := range d.got {
		payloads = append(payloads, a.payload[:min(len(a.payload), 10)])
	}
	return payloads
}

// A node that is cut off holds a device's message. It must not land after the device has died on a later connection.
func TestHeldMessageOfAnEndedConnectionDoesNotFollowItsWill(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	w := deviceWorld(t, 3)
	leader, follower := w.leader().host, w.follower()
	monitor := w.addDevice(&device{id: "monitor", version: packet.V5, home: leader, filter: packet.Filter{Filter: "state/#", QoS: 1}})
	beacon := w.addBeacon(&device{id: "beacon", version: packet.V311, home: follower})
	w.runUntil(w.now+second, nil)

	w.blockFor(follower, w.waysOf(follower), 1500*millisecond, func() {})
	beacon.publish("state/beacon", "held", 1, true)
	beacon.publish("state/beacon", "held", 0, true)
	beacon.home = leader
	beacon.reconnect()
	w.runUntil(w.now+second, nil)
	beacon.off = true
	beacon.hangUp()
	w.runUntil(w.now+5*second, nil)
	late := w.addDevice(&device{id: "late", version: packet.V5, filter: monitor.filter})
	w.runUntil(w.now+second, nil)
	if got := monitor.payloads(); got[len(got)-1] != "offline 2" || !slices.Equal(late.payloads(), []string{"offline 2"}) {
		t.Errorf("the states were %q, and %q is retained", got, late.payloads())
	}
}

// A follower with a slow disk cannot learn in time what its dead leader has logged. The messages that wait behind those in
// doubt must not go first.
func TestMessagesDoNotOvertakeOneInDoubt(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	w := deviceWorld(t, 5)
	leader, follower := w.leader().host, w.follower()
	panel := w.addDevice(&device{id: "panel", version: packet.V5, home: follower, persistent: true, filter: packet.Filter{Filter: "a", QoS: 2}})
	sensor := w.addDevice(&device{id: "sensor", version: packet.V5, home: follower, persistent: true})
	camera := w.addDevice(&device{id: "camera", version: packet.V5, home: leader})
	w.runUntil(w.now+second, nil)

	follower.slowness = 5000
	for range 100 { // the follower falls behind
		camera.publish("pictures", strings.Repeat("x", 100_000), 1, false)
		w.runUntil(w.now+5*millisecond, nil)
	}
	w.blockFor(leader, w.waysOf(leader), second, func() {})
	leader.crash()
	var want []string
	for sensor.isConnected() && len(want) < 100 {
		want = append(want, fmt.Sprint(len(want)))
		sensor.publish("a", want[len(want)-1], 2, false)
		w.runUntil(w.now+50*millisecond, nil)
	}
	follower.slowness = 1
	w.runUntil(w.now+15*second, nil)
	if got := panel.payloads(); len(sensor.sockets) == 1 || !slices.Equal(got, want) {
		t.Errorf("after %d connections the panel has %s", len(sensor.sockets), difference(got, want))
	}
}

// A client of MQTT 3 repeats a refused message. The next leader knows nothing of the refusal, and must not get the later ones.
func TestMessagesDoNotOvertakeARefusedOneAtTheNextLeader(t *testing.T) {
	t.Parallel()
	t.Run("arrives with the refusal", func(t *testing.T) {
		refuseFirstMessage(t, func(w *world, follower *host) {
			follower.pausedUntil = w.now + 50*millisecond
			w.runUntil(w.now+40*millisecond, nil)
		})
	})
	t.Run("is lost on its way to the leader", func(t *testing.T) {
		refuseFirstMessage(t, func(w *world, follower *host) {
			w.blockFor(follower, [][2]int{{follower.number, w.leader().host.number}}, second, func() {})
		})
	})
}

// refuseFirstMessage calls beforeSecond when the first message has reached the leader, which is about to refuse it.
func refuseFirstMessage(t *testing.T, beforeSecond func(w *world, follower *host)) {
	defer reportViolation(t)
	w := deviceWorld(t, 3)
	leader, follower := w.leader().host, w.follower()
	panel := w.addDevice(&device{id: "panel", version: packet.V5, home: follower, persistent: true, filter: packet.Filter{Filter: "a", QoS: 2}})
	sensor := w.addDevice(&device{id: "sensor", version: packet.V311, home: follower, persistent: true})
	for _, h := range w.hosts {
		h.tight = true
	}
	w.runUntil(w.now+2*second, nil)

	leader.pausedUntil = w.now + 25*millisecond
	sensor.publish("a", strings.Repeat("first", 200_000), 2, true)
	w.runUntil(w.now+15*millisecond, nil)
	beforeSecond(w, follower)
	sensor.publish("a", "second", 2, false)
	w.runUntil(max(w.now, leader.pausedUntil+10*millisecond), nil)
	leader.crash()
	for _, h := range w.hosts {
		h.tight = false
	}
	w.runUntil(w.now+10*second, nil)
	if got := panel.payloads(); len(sensor.sockets) == 1 || !slices.Equal(got, []string{"firstfirst", "second"}) {
		t.Errorf("after %d connections the panel has %q", len(sensor.sockets), got)
	}
}
