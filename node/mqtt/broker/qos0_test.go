package broker

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mosquitto/database"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
)

func queueingQoS0(r *rig) *rig {
	r.broker.QueuesQoS0 = func() bool { return true }
	return r
}

func (r *rig) panel() *client { return r.connect("panel", expiresAfter(3600)) }

func TestQoS0IsLoggedOnlyForDurableSubscribers(t *testing.T) {
	r := queueingQoS0(newRig(t))
	r.panel().listen("a", 0).drop(packet.Error{})
	sensor := r.connect("sensor", nil).listen("#", 0)
	entriesFor := func(topic, payload string) int {
		before := len(r.entries)
		sensor.send(publishPacket(topic, payload, 0, nil))
		sensor.expect(topic + "=" + payload)
		return len(r.entries) - before
	}
	expect(t, "entries without a durable subscriber", entriesFor("b", "live"), 0)
	expect(t, "entries with one", entriesFor("a", "kept"), 1)
	r.panel().expect("a=kept")
}

func TestQueuedQoS0DisplacesNoAcknowledgedMessage(t *testing.T) {
	for _, filter := range []string{"a", "$share/g/a"} {
		r := queueingQoS0(newRig(t))
		r.panel().listen(filter, 1).drop(packet.Error{})
		r.reloadSettings(Settings{SessionMessages: 4})
		sensor := r.connect("sensor", nil)
		sensor.send(publishPacket("a", "first", 1, nil))
		for _, payload := range numbered("%d", 10) {
			sensor.send(publishPacket("a", payload, 0, nil))
		}
		sensor.send(publishPacket("a", "last", 1, nil))
		r.panel().expect("a=first, a=0, a=1, a=last")
		expect(t, "the losses", r.countOf(mqttlog.FullQueue), 8)
	}
}

func TestQoS0ThatCannotBeStoredStillReachesConnectedClients(t *testing.T) {
	r := queueingQoS0(newRig(t))
	r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s"}, MaxMsgSize: 1})
	r.panel().listen("#", 0).drop(packet.Error{})
	monitor := r.connect("monitor", nil).listen("#", 0)
	sensor := r.connectAs(packet.Login{Version: packet.V311, ClientID: "sensor", CleanStart: true}, nil)
	sensor.send(withRetain(publishPacket("s", "large", 0, nil)))
	r.fillStore()
	sensor.send(withRetain(publishPacket("s", "full", 0, nil)), publishPacket("a", "0", 0, nil), publishPacket("a", "1", 1, nil))
	r.pass(2 * time.Second)
	sensor.expect("PUBACK")
	monitor.expect("s=large, s=full, a=0, a=1")
	expect(t, "the retained message", r.retainedAt("s"), "s=full retained")
	expect(t, "the losses", r.countOf(mqttlog.FullQueue)+r.countOf(mqttlog.NoSpace), 3)
	r.panel().expect("s=large")
}

func TestQoS0FlowsWhileItsTwinFindsNoLeader(t *testing.T) {
	r := queueingQoS0(newRig(t))
	r.panel().listen("a", 0).drop(packet.Error{})
	monitor := r.connect("monitor", nil).listen("#", 0)
	sensor := r.connect("sensor", nil)
	r.isLeaderless = true
	sensor.send(publishPacket("a", "1", 0, nil), publishPacket("b", "2", 0, nil))
	monitor.expect("a=1, b=2")
	sensor.expect("")
	expect(t, "the packets that hold up the socket", sensor.unreleased, 0)
	r.isLeaderless = false
	r.pass(2 * time.Second)
	expect(t, "the losses", r.countOf(mqttlog.NoLeader), 1)
}

// The subscribers stand for those of another host, where NATS is slower than the log.
func TestEachSubscriberGetsQoS0InOneWay(t *testing.T) {
	r := queueingQoS0(newRig(t))
	sensor := r.connect("sensor", nil)
	sensor.send(publishPacket("a", "1", 0, nil))
	panel := r.panel().listen("b", 0)
	worker := r.connect("worker", nil).listen("$share/g/b", 0)
	monitor := r.connect("monitor", nil)
	sensor.pass(publishPacket("b", "2", 0, nil))
	monitor.send(subscribePacket(0, "#"))
	for _, m := range r.routed {
		r.Route(m)
	}
	r.broker.host.hearInOrder(r.routed[1], filterKey{"b", "g"})
	r.settle()
	monitor.expect("SUBACK 0x00, a=1, b=2")
	panel.expect("b=2")
	worker.expect("b=2")
}

func TestQoS0AroundADisconnectIsSentOrQueuedOrCounted(t *testing.T) {
	for _, isReading := range []bool{true, false} {
		r := queueingQoS0(newRig(t))
		panel := r.panel().listen("a", 0)
		sensor := r.connect("sensor", nil)
		sensor.pass(publishPacket("a", "before", 0, nil))
		panel.pass(packet.Packet{Type: packet.Disconnect})
		sensor.pass(publishPacket("a", "after", 0, nil))
		if !isReading {
			panel.drop(packet.Error{})
		}
		r.pass(2 * time.Second)
		if isReading {
			panel.expect("a=before, closed")
		} else {
			panel.expect("closed")
		}
		expect(t, "a loss is counted", r.countOf(mqttlog.SlowClient) == 1, !isReading)
		expect(t, "the filters of the host", len(r.listens), 0)
		r.panel().expect("a=after")
	}
}

func TestADisconnectClosesWithoutALeader(t *testing.T) {
	r := queueingQoS0(newRig(t))
	panel := r.panel().listen("a", 0)
	r.isLeaderless = true
	panel.send(packet.Packet{Type: packet.Disconnect})
	r.pass(10 * time.Second)
	panel.expect("closed")
}

func TestQueuedQoS0IsNotListedAsUntaken(t *testing.T) {
	r := queueingQoS0(newRig(t))
	r.panel().listen("a", 0).drop(packet.Error{})
	r.connect("sensor", nil).send(publishPacket("a", "", 0, nil), publishPacket("a", "", 1, nil), publishPacket("typo", "", 0, nil))
	expect(t, "the untaken topics", len(UntakenOf(r.broker)), 1)
}

func TestAnImportedQueueWithQoS0GoesOn(t *testing.T) {
	r := queueingQoS0(newRig(t))
	s := savedSession("panel", savedMessage(1))
	s.Subscriptions[0].QoS, s.Queue[0].QoS = 0, 0
	expect(t, "the import", r.imports(&database.Database{Sessions: []*database.Session{s}}, database.ImportOptions{}), nil)
	r.connect("sensor", nil).send(publishPacket("t/2", "new", 0, nil))
	r.panel().expect("t/1=old, t/2=new")
	r.panel().expect("")
}

func TestABridgeKeepsQoS0InBothDirections(t *testing.T) {
	r := withBridge(queueingQoS0(newRig(t)))
	r.panel().listen("down/#", 0).drop(packet.Error{})
	r.isDown = true
	r.settings.Out = []mqttlog.Route{{Pattern: "up.>", To: "site/"}}
	r.reload()
	r.run(time.Second)
	r.sensor.send(publishPacket("up/a", "1", 0, nil), withRetain(publishPacket("up/a", "2", 0, nil)), publishPacket("up/a", "3", 1, nil))
	r.isDown = false
	r.run(maxRedialTime)
	r.sensor.send(withRetain(publishPacket("up/a", "4", 0, nil)))
	r.run(10 * time.Second)
	expect(t, "the messages with their repetitions", len(r.far.Got), 4)
	r.expectFar("up/a=1", "up/a=2", "up/a=3", "up/a=4")
	expect(t, "the backlog", r.broker.registry().Queued(), 0)

	command := publishPacket("site/down/a", "on", 0, nil)
	r.wire.conn.Write(packet.Append(nil, r.settings.Version, &command))
	r.run(time.Second)
	r.panel().expect("down/a=on")
}
