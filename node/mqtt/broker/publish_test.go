package broker

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
	"holdfast/protocol"
)

func TestATopicAliasLastsAsLongAsItsConnection(t *testing.T) {
	r := newRig(t)
	subscriber, c := r.connect("s", nil).listen("#", 0), r.connect("c", expiresAfter(60))
	alias := &packet.Properties{TopicAlias: maxTopicAliases}
	c.send(publishPacket("a", "1", 0, alias), publishPacket("", "2", 1, alias), publishPacket("b", "3", 0, alias), publishPacket("", "4", 0, alias))
	for _, p := range subscriber.received {
		expect(t, "the properties that the subscriber gets", p.Properties, nil)
	}
	subscriber.expect("a=1, a=2, b=3, b=4")
	c = r.connect("c", expiresAfter(60))
	c.send(publishPacket("", "5", 0, alias))
	c.expect("DISCONNECT 0x82, closed")
}

func TestNoDeviceReachesAReservedSubject(t *testing.T) {
	r := newRig(t)
	r.mappings = map[string]string{"mapped": "$JS.API.STREAM.PURGE.S"}
	c, old := r.connect("c", nil), r.connectAs(packet.Login{Version: packet.V311, ClientID: "old"}, nil)
	for _, topic := range []string{
		"$JS/API/STREAM/DELETE/S", "$JS/hub/API/INFO", "$JS/ACK/S/C/1", "$JSC/x", "$NRG/x", "$SYS/REQ/SERVER/PING", "$MQTT/x", "$HOLDFAST/x",
		"_STAN/pub/x", "$share/g/a", "_GR_/123456/123456/$JS/API/INFO", "$SYS/broker/connection/b", "mapped",
	} {
		c.send(publishPacket(topic, "x", 0, nil), withRetain(publishPacket(topic, "x", 1, nil)), publishPacket(topic, "x", 2, nil))
		c.expect("PUBACK 0x87, PUBREC 0x87")
		old.send(publishPacket(topic, "x", 1, nil))
		old.expect("PUBACK")
		r.dial(packet.Login{Version: packet.V5, Will: &packet.Will{Topic: topic}}, nil).expect("CONNACK 0x87, closed")
		r.connectAs(packet.Login{Version: packet.V311, CleanStart: true, Will: &packet.Will{Topic: topic}}, nil).drop(packet.Error{})
	}
	r.pass(time.Second)
	expect(t, "routed", r.routedSubjects(), "")
	expect(t, "retained", r.broker.registry().RetainedCount(), 0)

	c.send(publishPacket("$SYS/broker/connection/b/state", "1", 0, nil), publishPacket("$JS.API.INFO", "", 0, nil))
	expect(t, "routed", r.routedSubjects(), "$SYS.broker.connection.b.state $JS//API//INFO")
}

func TestNoPropertyBecomesAHeaderOfNATSOrAReplySubject(t *testing.T) {
	r := newRig(t)
	user := []packet.UserProperty{{Name: "Nats-Rollup", Value: "all"}, {Name: "a", Value: "b\r\nNats-Msg-Id: 1"}}
	r.connect("c", nil).send(publishPacket("a", "", 1, &packet.Properties{User: user, ResponseTopic: "$JS/API/STREAM/PURGE/S"}))
	if m := r.routed[0]; bytes.Contains(m.Header, []byte("\nNats-")) || !strings.HasPrefix(m.Reply, r.Inbox()) {
		t.Errorf("NATS gets the header %q and the reply subject %q", m.Header, m.Reply)
	}
}

func TestAStreamRefusesAMessage(t *testing.T) {
	for name, test := range map[string]struct {
		login                       packet.Login
		responses, messages, retain string
		stored                      uint64
	}{
		"MQTT 3.1":                 {packet.Login{Version: packet.V31, CleanStart: true}, "PUBACK, closed", "s/a=before", "", 1},
		"MQTT 3.1.1, with session": {packet.Login{Version: packet.V311}, "PUBACK, closed", "s/a=before", "", 1},
		"MQTT 5": {packet.Login{Version: packet.V5}, "PUBACK, PUBACK 0x97, PUBACK, PUBREC, PINGRESP",
			"s/a=before, s/a=behind, other=2, other=0", "other=0 retained", 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			stream := r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"s.>"}, MaxMsgSize: 100})
			subscriber := r.connect("s", nil).listen("#", 0)
			test.login.ClientID = "c"
			c := r.connectAs(test.login, nil)
			c.send(publishPacket("s/a", "before", 1, nil), withID(2, publishPacket("s/a", strings.Repeat("x", 200), 1, nil)),
				withID(3, publishPacket("s/a", "behind", 1, nil)), withID(4, publishPacket("other", "2", 2, nil)),
				withRetain(publishPacket("other", "0", 0, nil)), packet.Packet{Type: packet.PingReq})
			r.pass(time.Second)
			c.expect(test.responses)
			subscriber.expect(test.messages)
			expect(t, "routed", len(r.routed), strings.Count(test.messages, "="))
			expect(t, "stored", stream.State().Msgs, test.stored)
			r.connect("late", nil).listen("#", 0).expect(test.retain)
		})
	}
}

// A retained message with QoS 0 has no acknowledgement to withhold.
func TestARefusedMessageWithQoS0DoesNotStopAnOldClient(t *testing.T) {
	r := newRig(t)
	c := r.connectAs(packet.Login{Version: packet.V311, ClientID: "c"}, nil)
	r.queue.Admit(0)
	c.send(withRetain(publishPacket("a", "1", 0, nil)))
	r.queue.Admit(1 << 30)
	c.send(publishPacket("a", "2", 1, nil))
	c.expect("PUBACK")
	expect(t, "retained", r.broker.registry().RetainedCount(), 0)
}

func TestARepeatedPubRelSucceeds(t *testing.T) {
	r := newRig(t)
	release := packet.Packet{Type: packet.PubRel, ID: 1}
	for _, c := range []*client{r.connect("clean", nil), r.connect("durable", expiresAfter(60))} {
		c.send(publishPacket("a", "1", 2, nil), release, release)
		c.send(release)
		c.expect("PUBREC, PUBCOMP, PUBCOMP, PUBCOMP")
	}
}

func TestABridgeGetsNoEchoAndKeepsTheRetainFlag(t *testing.T) {
	for _, clean := range []bool{true, false} {
		r := newRig(t)
		bridge := r.connectAs(packet.Login{Version: packet.V311, Bridge: true, ClientID: "bridge", CleanStart: clean}, nil).listen("#", 1)
		c := r.connect("c", nil).listen("in", 0)
		bridge.send(publishPacket("in", "0", 0, nil), publishPacket("in", "1", 1, nil))
		bridge.expect("PUBACK")
		c.expect("in=0, in=1")
		c.send(withRetain(publishPacket("out", "0", 0, nil)))
		c.send(withRetain(publishPacket("out", "1", 1, nil)))
		bridge.expect("out=0 retained, out=1 retained")
	}
}

func TestASparkplugBirthIsKeptAsACertificate(t *testing.T) {
	r := newRig(t)
	const topic = "spBv1.0/plant/NBIRTH/edge"
	early, all := r.connect("early", nil).listen("$sparkplug/#", 0), r.connect("all", nil).listen("#", 0)
	r.connect("edge", nil).send(publishPacket(topic, "born", 0, nil))
	r.pass(time.Second)
	early.expect("$sparkplug/certificates/" + topic + "=born retained")
	all.expect(topic + "=born")
	r.connect("late", nil).listen("#", 0).listen("$sparkplug/#", 0).expect("$sparkplug/certificates/" + topic + "=born retained")
}

func TestASparkplugDeathGetsTheTimeOfItsDelivery(t *testing.T) {
	r := newRig(t)
	host := r.connect("host", nil).listen("spBv1.0/#", 1)
	will := &packet.Will{Topic: "spBv1.0/plant/NDEATH/edge", Payload: []byte{0x08, 1}, QoS: 1}
	edge := r.connectAs(packet.Login{Version: packet.V311, ClientID: "edge", CleanStart: true, Will: will}, nil)
	r.pass(time.Second)
	before := r.now / 1e6
	edge.drop(packet.Error{})
	r.pass(time.Second)
	if timestamp, _ := binary.Uvarint(host.received[0].Payload[1:]); int64(timestamp) < before || int64(timestamp) > r.now/1e6 {
		t.Errorf("the timestamp is %d, but the device has died at %d", timestamp, before)
	}
	expect(t, "the payload for NATS", string(r.routed[0].Payload), string(will.Payload))
}

func TestAPacketIDFromBeforeAFoundingSwallowsNoMessage(t *testing.T) {
	r := newRig(t)
	subscriber := r.connect("s", nil).listen("a", 1)
	c := r.connect("c", expiresAfter(60))
	c.send(publishPacket("a", "before", 2, nil))
	r.entries = append(r.entries, nil)
	r.machine.Pass(&protocol.Entry{Index: uint64(len(r.entries)), Kind: protocol.KindFound})
	repeated := publishPacket("a", "before", 2, nil)
	repeated.Duplicate = true
	r.connect("c", expiresAfter(60)).send(repeated, publishPacket("a", "after", 2, nil))
	subscriber.expect("a=before, a=after")
}

func TestANewHandshakeEndsThoseFromBeforeAFounding(t *testing.T) {
	r := newRig(t)
	subscriber := r.connect("s", nil).listen("a", 1)
	r.connect("c", expiresAfter(60)).send(publishPacket("a", "before", 2, nil)) // its PUBREL is in the lost history
	r.entries = append(r.entries, nil)
	r.machine.Pass(&protocol.Entry{Index: uint64(len(r.entries)), Kind: protocol.KindFound})
	r.connect("c", expiresAfter(60)).send(withID(2, publishPacket("a", "other", 2, nil)), packet.Packet{Type: packet.PubRel, ID: 2})
	resent := publishPacket("a", "after", 2, nil) // its first copy has not arrived
	resent.Duplicate = true
	r.connect("c", expiresAfter(60)).send(resent)
	subscriber.expect("a=before, a=other, a=after")
}

func TestAMessageThatFitsNoQueueDisplacesNoOther(t *testing.T) {
	r := newRig(t)
	r.broker.Limits = func() mqttlog.Limits {
		return Settings{QueueBytes: 1000}.SharedLimitsOf(nil, Sizes{Store: 1 << 30, Allowed: 1 << 30, Memory: 1 << 30})
	}
	r.connect("c", expiresAfter(60)).listen("a", 1).leave()
	r.connect("p", nil).send(publishPacket("a", "small", 1, nil), publishPacket("a", strings.Repeat("x", 600), 1, nil))
	r.connect("c", expiresAfter(60)).expect("a=small")
	expect(t, "the losses", r.lost(mqttlog.FullQueue), 1)
}

func TestARequestFromAnotherAccountIsAnsweredOnItsReplySubject(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", nil).listen("a", 0)
	header := natsmap.AppendHeader(nil, 0, &packet.Properties{ResponseTopic: "elsewhere"})
	r.heard = append(r.heard, &device.Message{Subject: "a", Reply: "_R_.x.y", Header: header})
	r.settle()
	expect(t, "the response topic", c.received[0].Properties.ResponseTopic, "_R_/x/y")
}

func TestNoSettingLetsTheQueuesFillTheStore(t *testing.T) {
	const store = 64 << 20
	for setting, want := range map[uint64]uint64{0: store / 8, store / 4: store / 4, 4 * store: store / 2} {
		expect(t, "the bound of all queues", Settings{QueueBytes: setting}.bytesWithin(store), want)
	}
}

func TestAClientThatIsClosedForItsPacketIsCounted(t *testing.T) {
	for name, misbehave := range map[string]func(*client){
		"a wildcard in a topic": func(c *client) { c.send(publishPacket("a/+", "x", 1, nil)) },
		"an unknown alias":      func(c *client) { c.send(publishPacket("", "x", 1, &packet.Properties{TopicAlias: 1})) },
		"a large packet":        func(c *client) { c.drop(packet.Error{Reason: packet.PacketTooLarge}) },
		"a malformed packet":    func(c *client) { c.drop(packet.Error{Reason: packet.MalformedPacket}) },
	} {
		r := newRig(t)
		misbehave(r.connect("c", nil))
		r.connect("silent", nil).drop(packet.Error{Reason: packet.KeepAliveTimeout})
		r.connect("cut off", nil).drop(packet.Error{})
		r.pass(2 * time.Second)
		expect(t, "the refusals after "+name, r.lost(mqttlog.BadPacket), 1)
		expect(t, "the client", r.broker.registry().Counts()[0].ClientID, "c")
	}
}

func TestTheCountOfAClientThatIsClosedForItsTopicHasThatTopic(t *testing.T) {
	for end, p := range map[string]packet.Packet{
		": a/+":     publishPacket("a/+", "x", 1, nil),
		": a/#/b":   subscribePacket(0, "a/#/b"),
		": \uFFFD#": publishPacket("\xff#", "x", 1, nil),
		"ää…":       publishPacket(strings.Repeat("ä", 30_000), "x", 1, nil),
	} {
		r := newRig(t)
		r.connect("c", nil).send(p)
		r.pass(2 * time.Second)
		if detail := r.broker.registry().Counts()[0].Detail; !strings.HasSuffix(detail, end) || len(detail) > maxDetailBytes {
			t.Errorf("the detail is %q, want the end %q", detail, end)
		}
	}
}

func TestAQueuedMessageWithoutATopicIsCounted(t *testing.T) {
	r := newRig(t)
	stream := r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"sms.*"}, MaxMsgSize: -1}).Incarnation()
	r.connect("c", expiresAfter(60)).listen("sms/#", 1).leave()
	r.commit(func(b *machine.Batch) {
		for _, subject := range []string{"sms.+49", "sms.secret+", "sms.bob"} {
			b.Publish(stream, []byte(subject), nil, []byte("x"))
		}
	})
	r.forbidden = "sms.secret+"
	r.connect("c", expiresAfter(60)).expect("sms/bob=x")
	r.pass(2 * time.Second)
	expect(t, "the losses", r.lost(mqttlog.NoTopic), 1)
}

func TestADiskThatOthersFillTakesNoMessageOutOfAQueue(t *testing.T) {
	r := newRig(t)
	settings, sizes := Settings{}, Sizes{Store: 1 << 30, Allowed: math.MaxInt64, Memory: 1 << 30}
	r.broker.Limits = func() mqttlog.Limits { return settings.SharedLimitsOf(r.broker.registry(), sizes) }
	r.connect("c", expiresAfter(60)).listen("a", 1).leave()
	publisher := r.connect("p", nil)
	publish := func(messages int) {
		for range messages {
			publisher.send(publishPacket("a", strings.Repeat("x", 500_000), 1, nil))
		}
		r.pass(2 * time.Second)
	}
	queued := r.broker.registry().Session("c").Messages
	publish(8)
	sizes.Store = 5 << 20
	r.pass(2 * time.Second)
	expect(t, "the queue on a full disk", queued(), 8)
	publish(4)
	expect(t, "the queue after further messages", queued(), 8)

	settings.QueueBytes = 2 << 20
	r.broker.SettingsChanged(settings.Lowered(Settings{}, 0))
	r.pass(2 * time.Second)
	publish(1)
	expect(t, "the queue under a lower setting", queued(), 4)
}

func TestATopicCanBeUpdatedFarAboveTheLimitOfRetainedMessages(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", nil)
	retain := func(topic string, size int, want string) {
		t.Helper()
		c.send(withRetain(publishPacket(topic, strings.Repeat("x", size), 1, nil)))
		c.expect(want)
	}
	const accepted, refused = "PUBACK", "PUBACK 0x97"
	retain("lamp", 2, accepted)
	retain("camera", 50_000, accepted)
	retain("other", 50_000, accepted)
	r.reloadSettings(Settings{QueueBytes: 10_000})
	r.pass(2 * time.Second)

	c = r.connect("c", nil)
	retain("new", 1, refused)
	for _, size := range []int{2, 3, 1, 900} {
		retain("lamp", size, accepted)
	}
	retain("lamp", 1025, refused)
	retain("camera", 50_001, refused)
	retain("camera", 50_000, accepted)
	retain("camera", 40_000, accepted)
	retain("camera", 40_001, refused)
	retain("camera", 0, accepted)
	retain("lamp", 3, accepted)
	r.connect("late", nil).listen("lamp", 0).expect("lamp=xxx retained")
	r.connect("late", nil).listen("camera", 0).expect("")
}
