package broker

import (
	"fmt"
	"testing"
	"time"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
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

func TestARestoredSiteFetchesTheValuesThatItHasForgotten(t *testing.T) {
	for _, version := range []packet.Version{packet.V5, packet.V311} {
		r := newRetainingRig(t, version)
		r.settings.TryPrivate = true
		r.reload()
		r.run(maxRedialTime)
		r.far.Publish(withRetain(publishPacket("site/down/mode", "old", 1, nil)))
		r.sensor.send(withRetain(publishPacket("both/mode", "old", 1, nil)))
		r.run(time.Second)
		r.expectValue("down/mode", "old")
		panel := r.connect("panel", nil).listen("down/#", 0)
		panel.received = nil

		// The site had acknowledged these values after its backup, so the far side's session does not have them.
		r.isDown = true
		r.far.HangUp()
		r.far.Values["site/down/mode"], r.far.Values["site/both/mode"] = "new", "new"
		r.far.Values["site/later/mode"] = "new" // of a filter that the backup lacks
		r.far.Filters = append(r.far.Filters, "site/later/#")
		r.settings.In = append(r.settings.In, mqttlog.Route{Pattern: "site.later.>", From: "site/", QoS: 1})
		r.lastRestore = 7
		r.order(mqttlog.ResumeBridge)
		r.elect(&r.settings)
		r.isDown = false
		r.run(maxRedialTime)
		r.expectValue("down/mode", "new")
		r.expectValue("both/mode", "new")
		r.expectValue("later/mode", "new")
		expect(t, "the far value", r.far.Values["site/both/mode"], "new")

		r.far.HangUp()
		r.order(mqttlog.ResumeBridge)
		expect(t, "the panel's messages after another line", len(panel.received), 1)
	}
}

func TestTheRemedyForTheBacklogOfABackupKeepsANewerFarValue(t *testing.T) {
	for _, version := range []packet.Version{packet.V5, packet.V311} {
		for qos := range byte(2) {
			r := newRetainingRig(t, version)
			r.settings.TryPrivate = true
			r.reload()
			r.run(maxRedialTime)
			retain := func(value string) {
				r.sensor.send(withRetain(publishPacket("both/mode", value, qos, nil)), withRetain(publishPacket("up/mode", value, qos, nil)))
				r.run(5 * time.Second)
			}
			r.isDown = true
			r.far.HangUp()
			retain("old")
			r.far.Values["site/both/mode"], r.far.Values["site/up/mode"] = "new", "new" // the site had sent these after its backup
			r.lastRestore = 7
			r.elect(&r.settings)
			r.isDown = false
			r.run(maxRedialTime)
			r.expectProblem("publish it as retained at this site before you resume")

			retain("new")
			r.order(mqttlog.ResumeBridge)
			r.run(maxRedialTime)
			r.expectValue("both/mode", "new")
			expect(t, "the far values", r.far.Values["site/both/mode"]+" "+r.far.Values["site/up/mode"], "new new")
			r.expectProblem("")
		}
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

// restartAsOfLevel9 elects a leader that finds the bridge as release 0.9 has stored it. That release tracked no retained values,
// and logged neither the held topics nor the digests of crossed values.
func (r *bridgeRig) restartAsOfLevel9() {
	r.broker.Follow()
	r.pass(time.Second)
	session := r.broker.registry().Bridges()[0]
	steps := []mqttlog.BridgeStep{{Action: mqttlog.TrackRetained}, {Action: mqttlog.ForgetCrossed}}
	for subject := range session.Bridge.Held {
		steps = append(steps, mqttlog.BridgeStep{Action: mqttlog.ReleaseTopic, Subject: subject})
	}
	r.commit(func(b *machine.Batch) {
		for i := range steps {
			b.MQTT(&mqttlog.Command{Kind: mqttlog.Bridge, ClientID: session.ClientID, Bridge: &steps[i]})
		}
	})
	expect(r.t, "the values are tracked", session.Bridge.Unconfirmed != nil, false)
	r.elect(&r.settings)
}

func TestAnUpgradeReplacesNoValueOfABridge(t *testing.T) {
	for variant := range 4 {
		r := newBridgeRig(t)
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
		if variant >= 2 {
			r.cutLine()
		}
		r.retain("both/b", "late", 0)
		r.run(5 * time.Second)
		r.cutLine()
		r.far.Values["site/both/a"] = "theirs"
		r.restartAsOfLevel9()
		for range 3 {
			r.mendLine()
			r.expectValue("both/a", "ours")
			expect(t, "the far values", fmt.Sprint(r.far.Values), "map[site/both/a:theirs site/both/b:late site/down/a:go]")
			r.cutLine()
		}
	}
}
