package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/internal/mqtt/packet"
)

// withAndWithoutSession runs a test for both queues of a connection: in RAM, and in the machine.
func withAndWithoutSession(t *testing.T, test func(t *testing.T, r *rig, properties *packet.Properties)) {
	t.Run("clean", func(t *testing.T) { test(t, newRig(t), &packet.Properties{}) })
	t.Run("durable", func(t *testing.T) { test(t, newRig(t), expiresAfter(60)) })
}

func TestReceiveMaximumBoundsTheMessagesInFlight(t *testing.T) {
	withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
		properties.ReceiveMaximum = 2
		c, publisher := r.connect("c", properties).listen("a", 2), r.connect("p", nil)
		for i, qos := range []byte{2, 1, 2, 1, 1} {
			publisher.send(withID(uint16(i+1), publishPacket("a", fmt.Sprint(i+1), qos, nil)))
		}
		c.expect("a=1, a=2")
		c.send(packet.Packet{Type: packet.PubRec, ID: 1})
		c.expect("PUBREL")
		c.send(packet.Packet{Type: packet.PubComp, ID: 1})
		c.expect("a=3")
		c.send(packet.Packet{Type: packet.PubRec, ID: 3, Reason: packet.UnspecifiedError})
		c.expect("a=4")
		c.send(packet.Packet{Type: packet.PubAck, ID: 2})
		c.expect("a=5")
	})
}

func TestAMessageAboveTheMaximumPacketSizeIsSkipped(t *testing.T) {
	withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
		properties.MaximumPacketSize = 20
		properties.ReceiveMaximum = 1
		c := r.connect("c", properties).listen("a", 1)
		r.connect("p", nil).send(publishPacket("a", "1234567890123", 1, nil), publishPacket("a", "123456789012", 1, nil))
		c.expect("a=123456789012")
	})
}

func TestAMessageExpiresWhileItWaits(t *testing.T) {
	withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
		properties.ReceiveMaximum = 1
		c, publisher := r.connect("c", properties).listen("#", 1), r.connect("p", nil)
		publisher.send(publishPacket("first", "", 1, nil))
		for _, seconds := range []uint32{2, 10} {
			publisher.send(withRetain(publishPacket(fmt.Sprint(seconds), "x", 1, &packet.Properties{MessageExpiry: &seconds})))
		}
		c.expect("first=")
		r.pass(3 * time.Second)
		c.send(packet.Packet{Type: packet.PubAck, ID: 1})
		late := r.connect("late", properties).listen("#", 1)
		for _, c := range []*client{c, late} {
			expect(t, "messages", len(c.received), 1)
			expect(t, "topic", c.received[0].Topic, "10")
			expect(t, "seconds left", *c.received[0].Properties.MessageExpiry, 7)
		}
	})
}

func TestAMessageExpiresWhileItsSubscriberIsAway(t *testing.T) {
	r := newRig(t)
	r.connect("c", expiresAfter(60)).listen("a", 1).drop(packet.Error{})
	for _, seconds := range []uint32{1, 10} {
		r.connect("p", nil).send(publishPacket("a", fmt.Sprint(seconds), 1, &packet.Properties{MessageExpiry: &seconds}))
	}
	r.pass(2 * time.Second)
	c := r.connect("c", expiresAfter(60))
	expect(t, "seconds left", *c.received[0].Properties.MessageExpiry, 8)
	c.expect("a=10")
}

func TestOverlappingSubscriptionsWithoutIdentifiersGetOneMessageWithTheHighestQoS(t *testing.T) {
	withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
		c := r.connect("c", properties)
		for qos, filter := range []string{"a/#", "+/b", "a/b"} {
			c.send(subscribePacket(byte(qos), filter))
		}
		c.expect("SUBACK 0x00, SUBACK 0x01, SUBACK 0x02")
		r.connect("p", nil).send(publishPacket("a/b", "x", 2, nil))
		expect(t, "QoS", c.received[0].QoS, 2)
		c.expect("a/b=x")
		r.connect("p", nil).send(publishPacket("a/c", "x", 2, nil))
		expect(t, "QoS", c.received[0].QoS, 0)
		c.expect("a/c=x")
	})
}

func TestASubscriberThatNeverReadsCostsBoundedMemory(t *testing.T) {
	r := newRig(t)
	stuck, other, publisher := r.connect("stuck", nil).listen("a", 1), r.connect("other", nil).listen("a", 0), r.connect("p", nil)
	stuck.full = true
	payload := strings.Repeat("x", rigPacketBytes/2)
	for range 2 * maxLiveBytes / len(payload) {
		publisher.send(publishPacket("a", payload, 1, nil))
		publisher.expect("PUBACK")
		other.expect("a=" + payload[:40])
	}
	expect(t, "messages in its socket", len(stuck.received), 1)
	if held := r.broker.host.liveBytes; held > maxLiveBytes+rigPacketBytes {
		t.Errorf("the broker holds %d bytes", held)
	}
	if !strings.Contains(r.log.String(), `loses messages" client=stuck`) {
		t.Errorf("the log does not name the client:\n%s", &r.log)
	}
	stuck.drain()
	expect(t, "bytes held after it reads", r.broker.host.liveBytes, 0)
}

func TestSubscriptionsHaveALimit(t *testing.T) {
	withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
		r.forbidden = "secret"
		c := r.connect("c", properties)
		c.login.MaxSubscriptions = 2
		c.send(subscribePacket(1, "secret"), subscribePacket(1, "a", "b", "c"), subscribePacket(2, "b"))
		c.expect("SUBACK 0x87, SUBACK 0x97, SUBACK 0x02")
		c.send(packet.Packet{Type: packet.Unsubscribe, ID: 1, Filters: []packet.Filter{{Filter: "a"}}})
		c.expect("UNSUBACK 0x00")
		c.listen("c", 1)
	})
}

func TestRequestsForRetainedMessagesDoNotPileUp(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", &packet.Properties{ReceiveMaximum: 1}).listen("a", 1)
	r.connect("p", nil).send(withRetain(publishPacket("a", "1", 1, nil)))
	c.expect("a=1")
	c.send(subscribePacket(1, strings.Split(strings.Repeat("a", maxSubscriptions), "")...), subscribePacket(1, "a"))
	c.expect("SUBACK 0x01, SUBACK 0x97")
	c.send(packet.Packet{Type: packet.PubAck, ID: 1})
	c.send(packet.Packet{Type: packet.PubAck, ID: 2})
	c.expect("a=1 retained, a=1 retained")
	c.listen("b", 1)
}

func TestATopicMayBeAsDeepAsInMosquitto(t *testing.T) {
	topic := strings.Repeat("/", 200)
	c := newRig(t).connect("c", nil).listen(topic, 0)
	c.send(publishPacket(topic, "x", 0, nil))
	c.expect(topic + "=x")
}

func TestNoLocalWithholdsTheClientsOwnWill(t *testing.T) {
	r := newRig(t)
	c := r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", Will: &packet.Will{Topic: "a", QoS: 1}}, expiresAfter(60))
	c.send(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Filter: "a", QoS: 1, NoLocal: true}}})
	other := r.connect("other", nil).listen("a", 1)
	c.drop(packet.Error{})
	r.pass(time.Second)
	other.expect("a=")
	r.connect("c", expiresAfter(60)).expect("")
}

func TestAClientGetsItsAcknowledgementBeforeItsOwnMessage(t *testing.T) {
	withAndWithoutSession(t, func(t *testing.T, r *rig, properties *packet.Properties) {
		c := r.connect("c", properties).listen("a", 2)
		c.send(publishPacket("a", "1", 2, nil))
		c.expect("PUBREC, a=1")
	})
}
