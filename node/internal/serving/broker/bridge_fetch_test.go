package broker

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/test/servers/farbroker"
)

// expectValue takes "" for a topic that the site must not retain.
func (r *bridgeRig) expectValue(topic, want string) {
	r.t.Helper()
	if want != "" {
		want = topic + "=" + want + " retained"
	}
	expect(r.t, "the site's value", r.retainedAt(topic), want)
}

// beginFetch runs until the far side has responded to the first SUBSCRIBE of the next line.
func (r *bridgeRig) beginFetch() {
	r.isDown = false
	for before := r.far.Subscribes; r.far.Subscribes == before; {
		r.run(frontend.TickInterval)
	}
}

// cutFetch ends the next line while the far side's retained values are in flight.
func (r *bridgeRig) cutFetch() {
	r.beginFetch()
	r.wire.down = nil
	r.cutLine()
}

// The rule: each command arrives. A value that has crossed comes again only after a cut during a fetch.
func TestABridgeFetchesOnlyNews(t *testing.T) {
	for seed := range uint64(36) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 2))
			r := newBlockRig(t, bridgeVersions[seed%2], 1)
			lacksFlags := seed%4 == 0
			r.settings.TryPrivate = !lacksFlags
			r.settings.NoRetain = seed%3 == 1
			r.elect(&r.settings)
			topic := []string{"down/a", "both/a", "both/a"}[seed%3]
			panel := r.connect("panel", nil).listen(topic, 1)
			var model string
			changeHere := func(value string, qos byte) {
				model = value
				r.retain(topic, value, qos)
				r.run(5 * time.Second)
				panel.expect(topic + "=" + value)
			}
			command := func(value string) {
				model = value
				r.far.Values["site/"+topic] = value
				r.far.Command(packet.Packet{Topic: "site/" + topic, Payload: []byte(value), Retain: !lacksFlags})
			}
			for range 12 {
				switch value := fmt.Sprint(random.IntN(3)); random.IntN(4) {
				case 0:
					changeHere(value, byte(random.IntN(2)))
				case 1, 2:
					command(value)
					r.run(time.Second)
					panel.expect(topic + "=" + value)
				}
				r.cutLine()
				var news string
				switch value := fmt.Sprint(random.IntN(3)); random.IntN(6) {
				case 0, 1:
					changeHere("", 0)
				case 2:
					r.far.HasSession = false
				case 3: // with QoS 0, so no queue has it
					if r.far.Values["site/"+topic] != value {
						r.far.Values["site/"+topic] = value
						model, news = value, topic+"="+value
					}
				}
				switch choice := random.IntN(4); {
				case choice == 0:
					r.far.Filters = nil
				case choice < 3 && r.far.HasSession:
					r.cutFetch()
				}
				for r.far.HasSession && random.IntN(3) == 0 {
					command(fmt.Sprint(random.IntN(3)))
				}
				var queued []string // the rest of a fetch, and the commands
				for _, p := range r.far.Pending {
					model = string(p.Payload)
					queued = append(queued, topic+"="+model)
				}
				if random.IntN(2) == 0 {
					r.elect(&r.settings)
				}
				// Without the session, only the flag proves a late copy.
				if seed >= 24 && (r.far.HasSession || lacksFlags) {
					r.far.ReplayPause = time.Second
				}
				r.mendLine()
				r.far.ReplayPause = 0
				panel.expect(cmp.Or(strings.Join(queued, ", "), news))
				r.expectValue(topic, model)
			}
		})
	}
}

func TestAReturnToAnAddressBringsNoOldValueBack(t *testing.T) {
	for _, isOneBroker := range []bool{false, true} {
		r := newBlockRig(t, packet.V311, 1)
		brokers := map[string]*farbroker.Broker{"far": &r.far, "other": {Values: map[string]string{}}}
		if isOneBroker {
			brokers["other"] = &r.far
		}
		r.settings.Dial = func(address string, report func(bridge.Event)) bridge.Socket {
			socket := r.dialFar(address, report)
			r.wire.conn.Broker = brokers[address]
			return socket
		}
		panel := r.connect("panel", nil).listen("down/#", 1)
		for i, address := range []string{"far", "other", "far", "other"} {
			r.settings.Addresses = []string{address}
			r.elect(&r.settings)
			r.run(time.Second)
			brokers[address].Publish(withRetain(publishPacket("site/down/a", fmt.Sprint(i), 1, nil)))
			r.run(time.Second)
			r.retain("down/a", "", 1)
			panel.expect(fmt.Sprintf("down/a=%d, down/a=", i))
		}
	}
}

// newCommandedRig has a bridge whose line was cut after the retained command down/a=go.
func newCommandedRig(t *testing.T, version packet.Version) (r *bridgeRig, panel *client) {
	r = newBlockRig(t, version, 1)
	panel = r.connect("panel", nil).listen("down/a", 1)
	r.retainFar("down/a", "go")
	r.run(time.Second)
	panel.expect("down/a=go")
	r.cutLine()
	return r, panel
}

func TestACutDuringAFetchLosesNoCommand(t *testing.T) {
	for _, version := range bridgeVersions {
		for _, hasSession := range []bool{true, false} {
			r, panel := newCommandedRig(t, version)
			r.far.HasSession = hasSession
			r.cutFetch()
			r.far.Pending = nil // a copy with QoS 0 ends with its line
			r.retainFar("down/a", "go")
			r.retainFar("down/a", "")
			r.mendLine()
			panel.expect("down/a=go, down/a=")
		}
	}
}

func TestAnEqualCommandDuringAFetchArrivesOnce(t *testing.T) {
	for _, version := range bridgeVersions {
		for fetched, want := range map[string]string{"go": "down/a=go", "news": "down/a=news, down/a=news"} {
			r, panel := newCommandedRig(t, version)
			r.far.Values["site/down/a"] = fetched
			r.beginFetch()
			r.retainFar("down/a", fetched)
			r.mendLine()
			panel.expect(want)
		}
	}
}

func TestADrainThatTimesOutLosesNoCommand(t *testing.T) {
	for _, version := range bridgeVersions {
		r, panel := newCommandedRig(t, version)
		// The SUBACK overtakes the last two commands of a long queue. The fetched copy follows them.
		clear(r.far.Values)
		start, stop := withRetain(publishPacket("site/down/a", "go", 1, nil)), withRetain(publishPacket("site/down/a", "stop", 1, nil))
		r.far.Retained = map[string][]packet.Packet{"site/down/#": {start, stop, stop}}
		r.isDown = false
		for range 2 * r.settings.AckTimeout / frontend.TickInterval {
			r.far.Publish(publishPacket("site/down/flow", "x", 1, nil))
			r.run(frontend.TickInterval)
		}
		panel.expect("down/a=go, down/a=stop, down/a=stop")
	}
}

func TestBothSidesOfABridgeAgreeAfterBothHaveChangedAValue(t *testing.T) {
	for variant := range 16 {
		r := newRetainingRig(t, bridgeVersions[variant%2])
		r.settings.Resubscribes = variant&2 != 0
		r.settings.TryPrivate = true
		r.elect(&r.settings)
		ours, theirs := []string{"ours", ""}[variant/4%2], []string{"theirs", ""}[variant/8]
		r.retain("both/a", "old", 1)
		r.run(5 * time.Second)
		r.cutLine()
		r.retain("both/a", ours, 1)
		r.retainFar("both/a", theirs)
		r.mendLine()
		r.expectFar("both/a=old", "both/a="+ours)
		r.expectValue("both/a", theirs)
		expect(t, "the far value", r.far.Values["site/both/a"], theirs)
	}
}

func TestAnEchoDoesNotTakeTheRetainFlagFromABridgesBacklog(t *testing.T) {
	r := newRetainingRig(t, packet.V5)
	r.far.IgnoresNoLocal = true
	r.far.InFlight = 1
	r.cutLine()
	for _, value := range numbered("%d", 5) {
		r.retain("both/a", value, 1)
	}
	r.mendLine()
	expect(t, "the far value", r.far.Values["site/both/a"], "4")
}

func TestAnUpgradeReplacesNoValueOfABridge(t *testing.T) {
	for variant := range 4 {
		r := withBridge(newRigAt(t, feature.ReconciledBridges-1))
		r.far.Values = map[string]string{}
		r.settings.Version = bridgeVersions[variant%2]
		r.settings.Resubscribes = true
		r.settings.TryPrivate = true
		r.reload()
		r.run(time.Second)
		r.retain("both/a", "ours", 0)
		r.retainFar("down/a", "go")
		r.run(5 * time.Second)
		r.retain("down/a", "", 1)
		r.cutLine()
		r.far.Values["site/both/a"] = "theirs"
		r.elect(&r.settings)
		r.mendLine()
		r.expectValue("down/a", "")

		if variant >= 2 {
			r.cutLine()
		}
		r.retain("both/b", "late", 0)
		r.run(5 * time.Second)
		r.level = protocol.MaxLevel
		r.commit(func(*machine.Batch) {})
		for range 3 {
			r.mendLine()
			r.expectValue("both/a", "ours")
			expect(t, "the far values", fmt.Sprint(r.far.Values), "map[site/both/a:theirs site/both/b:late site/down/a:go]")
			r.cutLine()
		}
	}
}
