package simulation

import (
	"flag"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
	"holdfast/node/mqtt/broker"
)

var valueSeeds = flag.Uint64("value-seeds", 8, "how many seeds change retained values during a SUBSCRIBE")

// valueRace is a topic whose publisher changes it during a SUBSCRIBE. Its values are rising numbers, and the last may be a removal.
type valueRace struct {
	topic                 string
	publisher, subscriber *device
	qos                   []byte // that the publisher chooses from
	current               string
	history               []string
	identifiers           map[string]uint32 // of the subscriber's filters; 0 for none
	repeats               bool              // the subscriber has had the same filter before
}

func (r *valueRace) publish(value string) {
	qos := r.qos[r.publisher.world.random.IntN(len(r.qos))]
	r.current = value
	r.history = append(r.history, fmt.Sprintf("%q with QoS %d", value, qos))
	r.publisher.publish(r.topic, value, qos, true)
}

func (r *valueRace) subscribe(filter string) {
	random := r.subscriber.world.random
	qos, id := byte(random.IntN(2)), uint32(random.IntN(3))
	p := packet.Packet{Type: packet.Subscribe, ID: math.MaxUint16, Filters: []packet.Filter{{Filter: filter, QoS: qos}}}
	if id != 0 {
		p.Properties = &packet.Properties{SubscriptionIDs: []uint32{id}}
	}
	r.identifiers[filter] = id
	r.history = append(r.history, fmt.Sprintf("SUBSCRIBE to %s with QoS %d as %d", filter, qos, id))
	r.subscriber.socket.write(p)
}

// start schedules the actions. They begin when the old value is stored.
func (r *valueRace) start(w *world) {
	r.qos = [][]byte{{0}, {1}, {0, 1}, {0, 1}}[w.random.IntN(4)]
	r.identifiers = map[string]uint32{}
	r.publish("0")
	subscribe := func() { r.subscribe(r.topic + "/#") }
	overlap := func() { r.subscribe(r.topic) }
	actions := []func(){subscribe}
	r.repeats = w.chance(0.3)
	if r.repeats {
		w.after(w.often(0, second), subscribe)
	}
	overlaps := w.chance(0.6)
	if overlaps {
		w.after(second-w.often(0, second), overlap)
	}
	next := 0
	for range 1 + w.random.IntN(4) {
		actions = append(actions, func() {
			next++
			r.publish(fmt.Sprint(next))
		})
	}
	w.random.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
	// No replay repairs a removal that an earlier subscription has got out of order.
	if !r.repeats && !overlaps && w.chance(0.2) {
		actions = append(actions, func() { r.publish("") })
	}
	at := second
	for _, action := range actions {
		at += w.often(1, 4*millisecond)
		w.after(at, action)
	}
}

// heardAs returns the values that the subscriber hands to its subscriptions with an identifier.
func (r *valueRace) heardAs(id uint32) (values []string) {
	for _, a := range r.subscriber.got {
		isForUnnamed := id == 0 && len(a.identifiers) == 0
		if a.topic == r.topic && (isForUnnamed || slices.Contains(a.identifiers, id)) {
			values = append(values, a.payload)
		}
	}
	return values
}

// valueWorld draws the speeds of NATS and of the log, so that either may be the faster one.
func valueWorld(t *testing.T, seed uint64, hosts int) *world {
	w := calmWorld(t, seed, func(p *plan) { p.hosts, p.kinds, p.operated, p.devices = hosts, nil, true, true })
	w.runUntil(3*second, nil)
	var options broker.Setup
	options.Settings.QueuesQoS0 = seed%3 == 0
	for _, h := range w.hosts {
		h.retainDelay = time.Duration(w.often(0, 9*second))
		h.slowness = 1 + w.often(0, 20)
		h.process.router.delay = w.often(0, 30*millisecond)
		h.process.router.interestDelay = w.often(0, 10*millisecond)
		h.process.member.SetMQTTSettings(options.Settings)
	}
	return w
}

// The rule: a subscription that gets a replay ends with the current value, also if one publisher changes it during the SUBSCRIBE.
// It holds for each subscription identifier of a client.
func TestASubscriptionEndsWithTheCurrentValue(t *testing.T) {
	t.Parallel()
	for seed := range *valueSeeds {
		for _, hosts := range []int{1, 3} {
			t.Run(fmt.Sprintf("seed %d with %d nodes", seed, hosts), func(t *testing.T) {
				defer reportViolation(t)
				raceValues(t, valueWorld(t, seed, hosts))
			})
		}
	}
}

func raceValues(t *testing.T, w *world) {
	var devices []*device
	for i := range 12 {
		devices = append(devices, w.addDevice(&device{id: fmt.Sprint("d", i), version: packet.V5, persistent: i%2 == 0}))
	}
	w.runUntil(w.now+2*second, nil)
	var races []*valueRace
	for i := range 150 {
		r := &valueRace{topic: fmt.Sprint("t", i), publisher: devices[w.random.IntN(6)], subscriber: devices[4+w.random.IntN(8)]}
		races = append(races, r)
		r.start(w)
		w.runUntil(w.now+w.often(0, 40*millisecond), nil)
	}
	w.runUntil(w.now+12*second, nil)
	for _, r := range races {
		// Values with one QoS keep their order. Only one node keeps the order between QoS 0 and QoS 1, unless the publisher waits for a SUBACK of its own.
		isOrdered := len(r.qos) == 1 || (len(w.hosts) == 1 && !r.repeats && !slices.Contains(devices[4:], r.publisher))
		for _, id := range r.identifiers {
			got, last := r.heardAs(id), ""
			if len(got) > 0 {
				last = got[len(got)-1]
			}
			digits := []byte(strings.Join(got, ""))
			if last != r.current || (isOrdered && !slices.IsSorted(digits)) {
				t.Errorf("%s (persistent: %t) hears %q as %d from %s after %q", r.subscriber.id, r.subscriber.persistent, got, id, r.publisher.id, r.history)
			}
		}
	}
}

// At one follower the log is faster than NATS, so the new subscriptions there get the values from the log.
func TestANewSubscriptionGetsALaterValueOnlyOnce(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		w := skewedWorld(t, seed)
		sensors := []*device{w.addDevice(&device{id: "a", version: packet.V5}), w.addDevice(&device{id: "b", version: packet.V5})}
		watchers := w.addWatchers("+")
		var want []int
		for n := range 40 {
			want = append(want, n)
			for _, d := range sensors {
				d.publish(d.id, fmt.Sprint(n), 0, true)
			}
			w.runUntil(w.now+w.often(0, 400*millisecond), nil)
		}
		w.runUntil(w.now+2*second, nil)
		for _, watcher := range watchers {
			for _, d := range sensors {
				if got := watcher.numbers(func(a arrival) bool { return a.topic == d.id }); !slices.Equal(got, want) {
					t.Errorf("%s gets %v from %s", watcher.id, got, d.id)
				}
			}
		}
	})
}
