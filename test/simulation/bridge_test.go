package simulation

import (
	"fmt"
	"slices"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/tier"
)

func TestABridgeOutlivesFaults(t *testing.T) {
	t.Parallel()
	seen := runDevices(t, 101, 107, false)
	wanted := []string{
		"line to the cloud hung", "cloud forgot its filters and values", "site removed the cloud's setting",
		"cloud gave a command again after a cut during a fetch",
	}
	for _, v := range cloudRefusals {
		wanted = append(wanted, fmt.Sprintf("refusal %+v", v))
	}
	for _, what := range wanted {
		if seen[what] == 0 {
			t.Errorf("no %s", what)
		}
	}
}

func TestABridgeOutlivesFaultsOfFurtherSeeds(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runDevices(t, 108, 120, false)
}

// The far side repeats to the next leader what the last one has not acknowledged, and goes on to newer values.
func TestWhatADeposedLeaderHasReadDoesNotFollowNewerValues(t *testing.T) {
	t.Parallel()
	defer reportViolation(t)
	w := calmWorld(t, 1, func(p *plan) { p.kinds, p.operated, p.devices = nil, true, true })
	far := &cloud{world: w, doubtful: map[string]int{}}
	w.clients.plant = &plant{world: w, cloud: far}
	w.runUntil(3*second, nil)
	valve := w.addDevice(&device{id: "valve", version: packet.V5, home: w.follower(), filter: packet.Filter{Filter: "cmd/#", QoS: 1}})
	w.runUntil(w.now+second, nil)
	set := func(value string, qos byte) {
		far.broker.Publish(packet.Packet{Topic: cloudPrefix + "cmd/valve", Payload: []byte(value), QoS: qos, Retain: true})
	}

	leader := w.leader().host
	w.blockFor(leader, w.waysOf(leader), 2500*millisecond, func() {})
	set("on", 1)
	set("on", 0)
	w.runUntil(w.now+2300*millisecond, nil)
	set("off", 1)
	w.runUntil(w.now+190*millisecond, nil)
	before := valve.payloads()
	w.runUntil(w.now+5*second, nil)
	late := w.addDevice(&device{id: "late", version: packet.V5, filter: valve.filter})
	w.runUntil(w.now+second, nil)
	if want := []string{"on", "off"}; !slices.Equal(before, want) || !slices.Equal(valve.payloads(), want) || !slices.Equal(late.payloads(), want[1:]) {
		t.Errorf("the valve had %q before the leader returned, and then %q; %q is retained", before, valve.payloads(), late.payloads())
	}
}
