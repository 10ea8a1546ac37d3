package simulation

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/tier"
)

var deviceSeeds = flag.String("device-seeds", "", "run MQTT devices under the seeds FIRST-LAST; a single seed gets a readable trace")

func runDevices(t *testing.T, first, last uint64, trace bool) (seen map[string]int) {
	seen = map[string]int{}
	for seed := first; seed <= last; seed++ {
		o := Options{Seed: seed, Folder: folder(t, seed), OnlyDevices: true}
		if trace {
			o.Out = os.Stdout
		}
		r := Run(o)
		if r.Err != nil {
			t.Errorf("%s\n%v\nReplay it: go test ./test/simulation -run ChosenSeeds -device-seeds %d-%[3]d", r.Description, r.Err, seed)
		}
		for what, times := range r.Seen {
			seen[what] += times
		}
	}
	return seen
}

func TestDevicesOutliveFaults(t *testing.T) {
	t.Parallel()
	seen := runDevices(t, 4, 6, false)
	for _, what := range []string{"device repeated a message", "device got a message with QoS 2 again before its release"} {
		if seen[what] == 0 {
			t.Errorf("no %s", what)
		}
	}
}

func TestDevicesOutliveFaultsOfFurtherSeeds(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runDevices(t, 7, 30, false)
}

func TestDevicesUnderChosenSeeds(t *testing.T) {
	var first, last uint64
	if _, err := fmt.Sscanf(*deviceSeeds, "%d-%d", &first, &last); err != nil {
		t.Skip("needs -device-seeds")
	}
	t.Log(runDevices(t, first, last, first == last))
}

// deviceWorld returns a formed cluster in which nothing happens by itself.
func deviceWorld(t *testing.T, hosts int) *world {
	w := calmWorld(t, 1, func(p *plan) {
		p.hosts = hosts
		p.kinds = nil
		p.operated = true
		p.devices = true
	})
	w.runUntil(3*second, nil)
	return w
}

// entriesDuring returns the number of log entries that act and the time after it cause.
func (w *world) entriesDuring(duration int64, act func()) uint64 {
	before := w.leader().member.Machine().Applied()
	act()
	w.runUntil(w.now+duration, nil)
	return w.leader().member.Machine().Applied() - before
}

func TestWillFollowsTheDeathOfItsNodeWithin15Seconds(t *testing.T) {
	t.Parallel()
	for name, victim := range map[string]func(*world) *host{"leader": func(w *world) *host { return w.leader().host }, "follower": (*world).follower} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			w := deviceWorld(t, 3)
			h := victim(w)
			monitor := w.addDevice(&device{id: "monitor", version: packet.V5, home: w.hosts[(h.number+1)%3], filter: packet.Filter{Filter: "state/#", QoS: 1}})
			beacon := w.addBeacon(&device{id: "beacon", version: packet.V311, home: h, filter: packet.Filter{Filter: "$share/g/#", QoS: 1}})
			w.runUntil(w.now+2*second, nil)
			monitor.got = nil
			beacon.off = true
			died := w.now
			h.crash()
			w.runUntil(died+30*second, nil)
			if got := monitor.got; len(got) != 1 || got[0].payload != "offline 1" || got[0].at > died+15*second {
				t.Errorf("the node died at %d, and the monitor has got %+v", died, got)
			}
			if r := w.leader().member.Machine().Account("").MQTT(); r.SessionCount()+len(r.Groups()) > 0 {
				t.Error("the clean session has outlasted its node")
			}
		})
	}
}

func TestIdleDevicesAndCleanSubscribersWriteNothing(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	w := deviceWorld(t, 3)
	for i := range 1000 {
		w.addBeacon(&device{id: fmt.Sprint("idle", i), version: packet.V311, persistent: i%2 == 0})
	}
	w.runUntil(w.now+3*second, nil)
	var viewer, talker *device
	entries := w.entriesDuring(2*second, func() {
		viewer = w.addDevice(&device{id: "viewer", version: packet.V5, home: w.follower(), filter: packet.Filter{Filter: "state/#", QoS: 2}})
		talker = w.addDevice(&device{id: "talker", version: packet.V311, home: w.follower()})
	})
	entries += w.entriesDuring(30*second, func() {
		talker.publish("state/talker", "QoS 0", 0, false)
		for _, d := range w.devices {
			d.socket.write(packet.Packet{Type: packet.PingReq})
		}
	})
	if entries > 0 || len(viewer.got) != 1001 {
		t.Errorf("%d entries were written, and the viewer has got %d messages", entries, len(viewer.got))
	}
}

func TestAcksAndRetainedQoS0ShareTheirSyncs(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	const messages = 100
	w := deviceWorld(t, 3)
	sensor := w.addDevice(&device{id: "sensor", version: packet.V5, home: w.follower()})
	for _, h := range w.hosts {
		w.addDevice(&device{id: h.name, version: packet.V311, home: h, persistent: true, filter: packet.Filter{Filter: "a", QoS: 1}})
	}
	w.runUntil(w.now+2*second, nil)
	publish := func(qos byte, retain bool) uint64 {
		return w.entriesDuring(2*second, func() {
			for range messages {
				sensor.publish("a", "x", qos, retain)
				w.runUntil(w.now+20*millisecond, nil)
			}
		})
	}
	if entries := publish(1, false); entries > messages+5 {
		t.Errorf("%d messages and their acks took %d entries", messages, entries)
	}
	if entries := publish(0, true); entries > messages/4 {
		t.Errorf("%d retained messages with QoS 0 took %d entries", messages, entries)
	}
	if r := w.leader().member.Machine().Account("").MQTT(); r.Queued() > 0 || r.LastRetained() != messages {
		t.Errorf("%d messages are still queued, and %d were retained", r.Queued(), r.LastRetained())
	}
}

func TestDeviceThatReconnectsInALoopIsSlowedDown(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	w := deviceWorld(t, 3)
	accepted := 0
	d := &device{id: "flapping", version: packet.V311, persistent: true}
	d.online = func(int) {
		accepted++
		d.hangUp()
	}
	w.addDevice(d)
	w.runUntil(w.now+10*second, nil)
	accepted = 0
	if entries := w.entriesDuring(20*second, func() {}); accepted < 15 || entries > 45 {
		t.Errorf("in 20 s it has connected %d times, with %d entries", accepted, entries)
	}
}
