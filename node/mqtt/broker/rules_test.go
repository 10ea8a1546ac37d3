package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
)

func TestAClientThatDoesNotWaitHasTheFilterThatItHasAskedForLast(t *testing.T) {
	for seed := range uint64(50) {
		r, random := newRig(t), rand.New(rand.NewPCG(seed, 0))
		publisher := r.connect("p", nil)
		publisher.send(withRetain(publishPacket("a", "old", 1, nil)))
		c := r.connect("c", expiresAfter(60))
		subscribes, replays := false, 0
		for range 12 {
			p := packet.Packet{Type: packet.Unsubscribe, ID: 1, Filters: []packet.Filter{{Filter: "a"}}}
			if random.IntN(2) == 0 {
				p = subscribePacket(1, "a")
				p.Filters[0].RetainHandling = packet.SendRetainedIfNew
			}
			if p.Type == packet.Subscribe && !subscribes {
				replays++
			}
			subscribes = p.Type == packet.Subscribe
			c.pass(p)
			if random.IntN(4) == 0 {
				r.settle()
			}
		}
		r.settle()
		retained := slices.DeleteFunc(c.received, func(p packet.Packet) bool { return !p.Retain })
		expect(t, "the retained messages", len(retained), replays)
		c.received = nil
		publisher.send(publishPacket("a", "0", 0, nil), publishPacket("a", "1", 1, nil))
		c.expect(map[bool]string{true: "a=0, a=1"}[subscribes])
	}
}

func TestNoWildcardCoversAnInboxAndNothingIsRetainedThere(t *testing.T) {
	for _, inbox := range []string{"_INBOX", "_REPLY", "_SITE"} {
		r := newRig(t)
		clean := r.connect("clean", nil).listen("#", 1)
		persistent := r.connect("persistent", expiresAfter(60)).listen("+/x", 1)
		named := r.connect("named", expiresAfter(60)).listen(inbox+"/#", 1)
		r.connect("p", nil).send(withRetain(publishPacket(inbox+"/x", "0", 0, nil)), withRetain(publishPacket(inbox+"/x", "1", 1, nil)))
		clean.expect("")
		persistent.expect("")
		named.expect(inbox + "/x=0, " + inbox + "/x=1")
		expect(t, "the retained messages", r.broker.registry().RetainedCount(), 0)
	}
}

func TestACommandExpiresAlthoughADeadConnectionMayHaveCarriedIt(t *testing.T) {
	r := newRig(t)
	stream := r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"a"}, MaxMsgSize: -1}).Incarnation()
	dead := r.connect("c", expiresAfter(60)).listen("a", 1)
	r.commit(func(b *machine.Batch) {
		b.Publish(stream, []byte("a"), []byte("NATS/1.0\r\nMqtt-Message-Expiry: 2\r\n\r\n"), []byte("brief"))
		b.Publish(stream, []byte("a"), nil, []byte("lasting"))
		b.MQTT(&mqttlog.Command{Kind: mqttlog.EndHost, From: mqttlog.Connection{Host: r.broker.Host}})
	})
	dead.expect("DISCONNECT 0x89, closed")
	r.pass(3 * time.Second)
	r.connect("c", expiresAfter(60)).expect("a=lasting again")
}

func TestNoDeviceGetsAMessageThatHadExpiredBeforeItWasStored(t *testing.T) {
	r := newRig(t)
	stream := r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"a"}, MaxMsgSize: -1}).Incarnation()
	c := r.connect("c", expiresAfter(60)).listen("a", 1)
	r.commit(func(b *machine.Batch) {
		b.Publish(stream, []byte("a"), []byte("NATS/1.0\r\nMqtt-Message-Expiry: 0\r\nMqtt-Expired: 1\r\n\r\n"), []byte("late"))
		b.Publish(stream, []byte("a"), []byte("NATS/1.0\r\nMqtt-Message-Expiry: 0\r\n\r\n"), []byte("now"))
	})
	c.expect("a=now")
}

func TestFiltersWithOneIdentifierShareOneCopy(t *testing.T) {
	for _, properties := range []*packet.Properties{nil, expiresAfter(60)} {
		r := newRig(t)
		c := r.connect("c", properties)
		subscribe := subscribePacket(1, "a/+", "+/b")
		subscribe.Properties = &packet.Properties{SubscriptionIDs: []uint32{7}}
		c.send(subscribe)
		c.expect("SUBACK 0x01")
		r.connect("p", nil).send(publishPacket("a/b", "x", 1, nil))
		expect(t, "the copies", c.identifiers(), "x[7]")
	}
}

func TestReceiveMaximumHoldsBackNoPubRel(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", expiresAfter(60)).listen("a", 2)
	r.connect("p", nil).send(publishPacket("a", "1", 2, nil), withID(2, publishPacket("a", "2", 2, nil)))
	c.send(packet.Packet{Type: packet.PubRec, ID: 1}, packet.Packet{Type: packet.PubRec, ID: 2})
	narrow := expiresAfter(60)
	narrow.ReceiveMaximum = 1
	r.connect("c", narrow).expect("PUBREL, PUBREL")
}

func TestPubRelsKeepTheirOrderBesideASharedSubscription(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", nil).listen("$share/g/a", 2).listen("b", 2)
	r.connect("p", nil).send(publishPacket("a", "1", 2, nil), withID(2, publishPacket("b", "2", 2, nil)))
	c.expect("a=1, b=2")
	c.send(packet.Packet{Type: packet.PubRec, ID: 1}, packet.Packet{Type: packet.PubRec, ID: 2})
	r.pass(time.Second)
	expect(t, "the released packet IDs", fmt.Sprint(c.received[0].ID, c.received[1].ID), "1 2")
}

func TestARepeatedBirthYieldsToAWriteThatItsHostHasNotApplied(t *testing.T) {
	r := newRig(t)
	r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", Will: &packet.Will{Topic: "state"}}, nil)
	h := r.broker.host
	r.connect("other", nil).pass(withRetain(publishPacket("state", "newer", 1, nil)))
	h.beginBirth(h.byID["c"], birthRequest, plainHeaders[0], []byte("online"))
	h.repeatBirth(h.byID["c"])
	r.pass(3 * time.Second)
	r.connect("late", nil).listen("state", 0).expect("state=newer retained")
}

func TestARetainedValueDoesNotPassTheValuesOfItsOwnEntry(t *testing.T) {
	r := newRig(t)
	c, publisher := r.connect("c", expiresAfter(60)), r.connect("p", nil)
	c.pass(subscribePacket(0, "a"))
	publisher.send(withRetain(publishPacket("a", "1", 1, nil)), withRetain(publishPacket("a", "2", 1, nil)))
	c.expect("SUBACK 0x00, a=1, a=2")

	value := func(payload string) packet.Packet { return withRetain(publishPacket("b", payload, 0, nil)) }
	c.send(subscribePacket(0, "b"), value("1"), value("2"))
	c.expect("SUBACK 0x00, b=1, b=2")
}

func TestTheMessagesOfOneEntryKeepTheirOrderWhateverTheirQoS(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", expiresAfter(60)).listen("live", 0).listen("queued", 1)
	live, queued := publishPacket("live", "x", 1, nil), publishPacket("queued", "x", 1, nil)
	r.connect("p", nil).send(live, queued, live, queued)
	c.expect("live=x, queued=x, live=x, queued=x")
}

func TestATakeoverPublishesTheWillOnlyBehindTheRoutedMessages(t *testing.T) {
	r := newRig(t)
	login := packet.Login{Version: packet.V5, ClientID: "c", Will: &packet.Will{Topic: "will"}}
	old := r.connectAs(login, nil)
	old.isRouting = true
	next := r.dial(login, nil)
	expect(t, "the routed subjects", r.routedSubjects(), "")
	old.isRouting = false
	r.broker.Take(&device.Input{Kind: device.Drained, Link: old})
	r.settle()
	expect(t, "the routed subjects", r.routedSubjects(), "will")
	next.expect("CONNACK")
}

func TestASourceReplacesOnlyThoseRetainedMessagesOfAPeerThatItCanRetain(t *testing.T) {
	r := newRig(t)
	r.createStream(server.StreamConfig{Name: "ALL", Sources: []*server.StreamSource{{Name: "FAR"}}, Metadata: map[string]string{mqttlog.FeedKey: "*"}})
	c := r.connect("c", nil)
	for subject, hasFlag := range map[string]bool{"new": true, "old": false} {
		m := &device.Message{Subject: subject, Header: headerOf(1, hasFlag, nil), Payload: []byte("x")}
		r.broker.Take(&device.Input{Kind: device.RetainedByPeer, Message: m})
	}
	r.settle()
	c.listen("#", 0).expect("old=x retained")
}

func TestADevicesRequestKeepsItsReplySubjectBesideAStreamWithoutAcks(t *testing.T) {
	r := newRig(t)
	r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"ask"}, NoAck: true})
	c := r.connect("c", nil).listen("response", 0)
	c.send(publishPacket("ask", "x", 0, &packet.Properties{ResponseTopic: "response"}))
	r.Route(&device.Message{Subject: r.routed[0].Reply, Payload: []byte("y")})
	r.settle()
	c.expect("response=y")
}

func TestAnInterruptedReplayBringsAValueThatWasReplacedWithQoS0(t *testing.T) {
	r := newRig(t)
	publisher := r.connect("p", nil)
	for _, topic := range []string{"r/1", "r/2", "r/3", "r/4"} {
		publisher.send(withRetain(publishPacket(topic, "old", 1, nil)))
	}
	r.connectSlow("c").listen("r/+", 1).drop(packet.Error{})
	publisher.send(withRetain(publishPacket("r/3", "new", 0, nil)))
	publisher.send(withRetain(publishPacket("r/4", "new", 0, nil)), publishPacket("r/4", "newest", 1, nil))
	r.pass(time.Second)
	c := r.connectSlow("c")
	c.acknowledgeAll()
	c.expect("r/3=new retained, r/1=old retained again, r/2=old retained, r/4=newest")
}

func TestABurstToAFleetIsSpreadOverEntries(t *testing.T) {
	const devices, messages = 500, 1000
	r := newRig(t)
	for i := range devices {
		r.connect(fmt.Sprint(i), expiresAfter(600)).listen("site/all/#", 1).listen(fmt.Sprint("site/+/", i), 1).drop(packet.Error{})
	}
	publisher := r.connect("p", nil)
	before := len(r.entries)
	publisher.send(slices.Repeat([]packet.Packet{publishPacket("site/all/x", "x", 1, nil)}, messages)...)
	expect(t, "the queued messages", r.broker.registry().Queued(), devices*messages)
	expect(t, "the entries", len(r.entries)-before, 5)
}
