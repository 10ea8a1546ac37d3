package broker

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"holdfast/node/mqtt/broker/device"
)

func numberedFilters(first, count int) (filters []string) {
	for i := range count {
		filters = append(filters, fmt.Sprint("f/", first+i))
	}
	return filters
}

// hangUp ends a connection, and leaves the turn of the loop to the caller.
func (c *client) hangUp() { c.rig.broker.Take(&device.Input{Kind: device.Ended, Link: c}) }

// The rule: the router listens to each filter of a connection at all times, and to no other filter once the broker rests.
// One turn ends a bounded number of interests.
func TestInterestsEndInSlicesAndNeverTooEarly(t *testing.T) {
	for seed := range uint64(10) {
		random, r := rand.New(rand.NewPCG(seed, 0)), newRig(t)
		held := map[*client][]filterKey{}
		var clients [4]*client
		var idle [40]*client
		for i := range idle {
			idle[i] = r.connect(fmt.Sprint("d", i), nil)
		}
		for step := range idle {
			before, at := len(r.listens), random.IntN(len(clients))
			if c := clients[at]; c != nil {
				c.hangUp()
				clients[at] = nil
				delete(held, c)
			} else {
				c = idle[step]
				first, count := random.IntN(2*maxPumpInterests), 1+random.IntN(8*maxPumpInterests)
				c.pass(subscribePacket(0, numberedFilters(first, count)...))
				for i := range count {
					held[c] = append(held[c], filterKey{pattern: fmt.Sprint("f.", first+i)})
				}
				clients[at], before = c, len(r.listens)
			}
			r.broker.Pump()
			if ended := before - len(r.listens); ended > maxPumpInterests {
				t.Fatalf("seed %d: one turn has ended %d interests", seed, ended)
			}
			rests := step%8 == 7
			if rests {
				r.settle()
			}
			needless := maps.Clone(r.listens)
			for _, keys := range held {
				for _, key := range keys {
					if !r.listens[key] {
						t.Fatalf("seed %d, step %d: the router does not listen to %v", seed, step, key)
					}
					delete(needless, key)
				}
			}
			if rests && len(needless) > 0 {
				t.Fatalf("seed %d, step %d: the router still listens to %d filters without a subscriber", seed, step, len(needless))
			}
		}
	}
}

func TestTheUnusedInterestsAreBounded(t *testing.T) {
	r := newRig(t)
	clients := []*client{r.connect("a", nil), r.connect("b", nil)}
	for i, c := range clients {
		c.send(subscribePacket(0, numberedFilters(i*maxSubscriptions, maxSubscriptions)...))
	}
	for _, c := range clients {
		c.hangUp()
	}
	r.broker.Pump()
	expect(t, "the interests after one turn", len(r.listens), maxSubscriptions)
}

func TestARetiredBrokerLeavesNoInterest(t *testing.T) {
	r := newRig(t)
	r.connect("panel", nil).send(subscribePacket(0, numberedFilters(0, 3*maxPumpInterests)...))
	r.broker.host.retire()
	expect(t, "the interests that are left", len(r.listens), 0)
}

// BenchmarkLeavingConnection reports the first turn after the end of a connection, and the interests that end in it.
func BenchmarkLeavingConnection(b *testing.B) {
	for _, filters := range []int{2000, 20_000} {
		b.Run(fmt.Sprint(filters), func(b *testing.B) {
			r := newRig(b)
			var took time.Duration
			var ended int
			for b.Loop() {
				c := r.connect("panel", nil)
				c.send(subscribePacket(0, numberedFilters(0, filters)...))
				began := time.Now()
				c.hangUp()
				r.broker.Pump()
				took += time.Since(began)
				ended = filters - len(r.listens)
				r.settle()
			}
			b.ReportMetric(float64(took.Nanoseconds())/float64(b.N), "ns/op")
			b.ReportMetric(float64(ended), "interests/turn")
		})
	}
}
