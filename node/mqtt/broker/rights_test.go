package broker

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
)

// lost returns how many messages the account counts for a cause.
func (r *rig) lost(cause mqttlog.Cause) (messages uint64) {
	for _, c := range r.broker.registry().Counts() {
		if c.Cause == cause {
			messages += c.Messages
		}
	}
	return messages
}

func (c *client) leave() { c.send(packet.Packet{Type: packet.Disconnect}) }

// becomeLastUser continues the session c while no message waits. That user then gets it also without a right to its topics.
func (r *rig) becomeLastUser(user string) {
	r.user = user
	r.connect("c", expiresAfter(60)).leave()
}

func TestASharedMessageGoesToAMemberThatMayReadIt(t *testing.T) {
	for _, isAbsent := range []bool{false, true} {
		r := newRig(t)
		denied := r.connect("denied", expiresAfter(60)).listen("$share/g/t/#", 2)
		denied.unreadable = "t.secret"
		reader := r.connect("reader", expiresAfter(60)).listen("$share/g/t/#", 2)
		if isAbsent {
			reader.leave()
		}
		r.connect("p", nil).send(publishPacket("t/secret", "x", 1, nil), publishPacket("t/secret", "x", 1, nil))
		if isAbsent {
			reader = r.connect("reader", expiresAfter(60))
		}
		denied.expect("")
		reader.expect("t/secret=x, t/secret=x")
	}
}

func TestASessionKeepsItsMessagesFromAUserWithoutItsRights(t *testing.T) {
	for _, filter := range []string{"q", "$share/g/q"} {
		r := newRig(t)
		r.connect("c", expiresAfter(60)).listen(filter, 1).leave()
		r.connect("p", nil).send(publishPacket("q", "1", 1, nil), publishPacket("q", "2", 1, nil))
		r.forbidden = "q"
		stranger := r.connect("c", expiresAfter(60))
		stranger.expect("")
		stranger.leave()
		r.forbidden = ""
		r.connect("c", expiresAfter(60)).expect("q=1, q=2")
	}
}

func TestACleanStartOfAnotherUserCountsTheQueueAsLost(t *testing.T) {
	for user, want := range map[string]uint64{"owner": 0, "stranger": 1} {
		r := newRig(t)
		r.user = "owner"
		r.connect("c", expiresAfter(60)).listen("q", 1).leave()
		r.connect("p", nil).send(publishPacket("q", "1", 1, nil))
		r.user = user
		r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: true}, nil)
		expect(t, "the losses after a clean start of "+user, r.lost(mqttlog.OtherUser), want)
	}
}

// lastValues returns a stream that keeps one message of the subject a.
func (r *rig) lastValues() machine.Incarnation {
	config := *r.createStream(server.StreamConfig{Name: "S", Subjects: []string{"a"}, MaxMsgSize: 4}).Config()
	config.MaxMsgsPer = 1
	r.commit(func(b *machine.Batch) { b.UpdateStream(&config) })
	return r.broker.account.Stream("S").Incarnation()
}

// publishFromNATS lets the stream and the broker see the messages of a NATS client, in one entry.
func (r *rig) publishFromNATS(stream machine.Incarnation, reply string, payloads ...string) {
	r.commit(func(b *machine.Batch) {
		for _, payload := range payloads {
			r.heard = append(r.heard, &device.Message{Subject: "a", Reply: reply, Payload: []byte(payload)})
			if reply == "" {
				b.SentBy(machine.SenderUnheard, 1)
			}
			b.Publish(stream, []byte("a"), nil, []byte(payload))
		}
	})
}

func TestAConnectedSessionGetsEachMessageOfAStreamThatKeepsOnlyTheLast(t *testing.T) {
	for _, reply := range []string{"", "_INBOX.1"} {
		r := newRig(t)
		stream := r.lastValues()
		connected := r.connect("connected", expiresAfter(60)).listen("a", 1)
		r.connect("absent", expiresAfter(60)).listen("a", 1).leave()
		r.publishFromNATS(stream, reply, "1", "2", "3")
		connected.expect("a=1, a=2, a=3")
		r.connect("absent", expiresAfter(60)).expect("a=3")
		expect(t, "the replaced messages", r.lost(mqttlog.Withdrawn), 2)
	}
}

func TestAConnectedSessionGetsARefusedMessageOnlyIfItsPublisherIsNotTold(t *testing.T) {
	for reply, want := range map[string]string{"": "a=too long", "_INBOX.1": ""} {
		r := newRig(t)
		stream := r.lastValues()
		c := r.connect("c", expiresAfter(60)).listen("a", 1)
		r.publishFromNATS(stream, reply, "too long")
		c.expect(want)
	}
}

func TestAWillThatItsStreamRefusesNamesItsClient(t *testing.T) {
	r := newRig(t)
	r.lastValues()
	r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", Will: &packet.Will{Topic: "a", Payload: []byte("too long")}}, nil).drop(packet.Error{})
	counts := r.broker.registry().Counts()
	if len(counts) != 1 || counts[0].ClientID != "c" || counts[0].Cause != mqttlog.StreamRefused {
		t.Fatalf("the counts are %+v", counts)
	}
}

func TestAnotherUserNeitherUnsubscribesNorEndsASessionUnnoticed(t *testing.T) {
	r := newRig(t)
	r.user = "owner"
	r.connect("c", expiresAfter(60)).listen("q", 1).leave()
	r.becomeLastUser("stranger")
	r.connect("p", nil).send(publishPacket("q", "1", 1, nil))
	r.forbidden = "q"
	stranger := r.connect("c", nil)
	stranger.send(packet.Packet{Type: packet.Unsubscribe, ID: 1, Filters: []packet.Filter{{Filter: "q"}}})
	stranger.expect("UNSUBACK 0x87")
	stranger.leave()
	expect(t, "the losses", r.lost(mqttlog.OtherUser), 1)
}

func TestAClientThatRegainsARightGetsItsBacklogInOrder(t *testing.T) {
	r := newRig(t)
	r.connect("c", expiresAfter(60)).listen("q", 1).leave()
	publisher := r.connect("p", nil)
	publisher.send(publishPacket("q", "1", 1, nil))
	r.forbidden = "q"
	c := r.connect("c", expiresAfter(60))
	r.forbidden = ""
	publisher.send(publishPacket("q", "2", 1, nil))
	expect(t, "the connection is closed", c.closed, true)
	r.connect("c", expiresAfter(60)).expect("q=1, q=2")
}

func TestAUserWhoTakesOnlyAPartOfAQueueDoesNotOwnIt(t *testing.T) {
	r := newRig(t)
	r.user = "owner"
	r.connect("c", expiresAfter(60)).listen("q", 1).leave()
	r.becomeLastUser("stranger")
	p := r.connect("p", nil)
	p.send(publishPacket("q", "1", 1, nil))
	r.forbidden = "q"
	stranger := r.connect("c", expiresAfter(60)).listen("own", 1)
	p.send(publishPacket("own", "x", 1, nil))
	stranger.send(packet.Packet{Type: packet.PubAck, ID: stranger.received[0].ID})
	r.pass(2 * time.Second)
	stranger.leave()
	r.connectAs(packet.Login{Version: packet.V5, ClientID: "c", CleanStart: true}, nil)
	r.pass(2 * time.Second)
	expect(t, "the losses", r.lost(mqttlog.OtherUser), 1)
}
