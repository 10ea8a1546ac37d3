package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
)

// delayingWorld has a retained value on the topic "a", whose updates wait for five seconds. Each host has a sensor, and the
// first is at the leader.
func delayingWorld(t *testing.T, seed uint64) (w *world, sensors []*device) {
	w = calmWorld(t, seed, func(p *plan) { p.hosts, p.kinds, p.operated, p.devices = 3, nil, true, true })
	w.runUntil(3*second, nil)
	for i := range w.hosts {
		h := w.hosts[(w.leader().host.number+i)%len(w.hosts)]
		h.retainDelay = 5 * time.Second
		sensors = append(sensors, w.addDevice(&device{id: h.name, version: packet.V5, home: h}))
	}
	w.runUntil(w.now+second, nil)
	sensors[0].publish("a", "first", 1, true)
	w.runUntil(w.now+second, nil)
	return w, sensors
}

// updateWaits publishes a value, and reports whether the leader has not stored it a second later.
func (w *world) updateWaits(sensor *device, value string) bool {
	registry := w.leader().member.Machine().Account("").MQTT()
	before := registry.LastRetained()
	sensor.publish("a", value, 0, true)
	w.runUntil(w.now+second, nil)
	return registry.LastRetained() == before
}

func (w *world) expectRetained(t *testing.T, at *host, want string) {
	t.Helper()
	late := w.addDevice(&device{id: fmt.Sprint("late", w.now), version: packet.V5, home: at, filter: packet.Filter{Filter: "a"}})
	w.runUntil(w.now+second, nil)
	if got := late.payloads(); !slices.Equal(got, []string{want}) {
		t.Errorf("a new subscriber gets %q instead of %q", got, want)
	}
}

func TestADelayedUpdateOutlivesAStopAndTheDeathOfAnotherNode(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		for _, c := range []struct {
			name           string
			sensor, victim int
			end            func(*host)
		}{
			{"the leader dies", 1, 0, (*host).crash},
			{"the leader stops", 0, 0, (*host).stop},
			{"a follower stops", 1, 1, (*host).stop},
		} {
			t.Run(c.name, func(t *testing.T) {
				defer reportViolation(t)
				w, sensors := delayingWorld(t, seed)
				for _, value := range []string{"1", "2", "3"} {
					if !w.updateWaits(sensors[c.sensor], value) {
						t.Fatalf("update %s has not waited", value)
					}
				}
				c.end(sensors[c.victim].home)
				w.runUntil(w.now+3*second, nil)
				w.expectRetained(t, sensors[2].home, "3")
			})
		}
	})
}

func TestTheDeathOfALeaderDoesNotSwapTheDelayedUpdatesOfTwoNodes(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		w, sensors := delayingWorld(t, seed)
		if !w.updateWaits(sensors[1], "older") || w.updateWaits(sensors[2], "newer") {
			t.Error("the second node's update must end the wait of the first")
		}
		sensors[0].home.crash()
		w.runUntil(w.now+3*second, nil)
		w.expectRetained(t, sensors[1].home, "newer")
	})
}

func TestTheLeadersRetainDelayCounts(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	w, sensors := delayingWorld(t, 1)
	sensors[1].home.retainDelay = 0
	if !w.updateWaits(sensors[1], "1") {
		t.Error("a follower has shortened the delay")
	}
	w.expectRetained(t, sensors[2].home, "1")
	sensors[0].home.retainDelay = 0
	if w.updateWaits(sensors[2], "2") {
		t.Error("a follower has lengthened the delay")
	}
}
