package broker

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/serving/frontend"
	"holdfast/test/tier"
)

const rigReserveBytes = 4 << 20

// measure tells the leader its space beyond the reserve, as its member does ten times a second.
func (r *rig) measure(spareBytes int64) {
	r.queue.Admit(max(spareBytes, 0))
	r.queue.AdmitTurnover(spareBytes + rigReserveBytes/4)
	frontend.AdmitReserve(&r.queue, spareBytes, rigReserveBytes)
}

// fillStore leaves no space even for the small writers.
func (r *rig) fillStore() { r.measure(-rigReserveBytes / 16) }

func (r *rig) countOf(cause mqttlog.Cause) (messages uint64) {
	for _, c := range r.broker.registry().Counts() {
		if c.Cause == cause {
			messages += c.Messages
		}
	}
	return messages
}

func loginWithWill(id, topic, payload string) packet.Login {
	return packet.Login{Version: packet.V5, ClientID: id, Will: &packet.Will{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: true}}
}

// retainedAt returns what a new subscriber gets.
func (r *rig) retainedAt(filter string) string {
	c := r.connect("", nil).listen(filter, 0)
	defer c.drop(packet.Error{})
	return c.summary()
}

func TestAWillThatFitsNowhereReachesConnectedSubscribersAndIsCounted(t *testing.T) {
	r := newRig(t)
	stream := r.createStream(server.StreamConfig{Name: "T", Subjects: []string{"tele.>"}})
	r.connect("absent", expiresAfter(3600)).listen("tele/#", 1).drop(packet.Error{})
	persistent := r.connect("persistent", expiresAfter(3600)).listen("tele/#", 1)
	clean := r.connect("clean", nil).listen("tele/#", 1)
	r.fillStore()

	r.connectAs(loginWithWill("a", "tele/a", "offline"), nil).drop(packet.Error{})
	persistent.expect("tele/a=offline")
	clean.expect("tele/a=offline")
	registry := r.broker.registry()
	expect(t, "stored copies", stream.LastSeq()+registry.Queued()+uint64(registry.RetainedCount()), 0)
	expect(t, "lost wills", r.countOf(mqttlog.UnstoredWill), 1)

	// The DISCONNECT is still in flight when the device returns.
	r.connectAs(loginWithWill("a", "tele/a", "offline"), nil).pass(packet.Packet{Type: packet.Disconnect})
	r.connectAs(loginWithWill("a", "tele/a", "offline"), nil)
	expect(t, "lost wills after a cancelled one", r.countOf(mqttlog.UnstoredWill), 1)
}

func TestAWillWaitsWhileTheReserveIsUsedUp(t *testing.T) {
	r := newRig(t)
	monitor := r.connect("monitor", nil).listen("a", 1)
	sensor := r.connectAs(loginWithWill("a", "a", "offline"), nil)
	r.measure(-rigReserveBytes * 3 / 4)
	sensor.drop(packet.Error{})
	r.pass(time.Second)
	monitor.expect("")
	r.dial(loginWithWill("a", "a", "offline"), nil).expect("CONNACK 0x97, closed")
	r.fillStore()
	r.pass(time.Second)
	monitor.expect("a=offline")
}

func TestAFullStoreRefusesOnlyMessagesThatNeedLastingSpace(t *testing.T) {
	r := newRig(t)
	r.createStream(server.StreamConfig{Name: "T", Subjects: []string{"stored"}})
	r.connect("absent", expiresAfter(3600)).listen("absent", 1).drop(packet.Error{})
	persistent := r.connect("persistent", expiresAfter(3600)).listen("persistent", 1)
	clean := r.connect("clean", nil).listen("clean", 1)
	sender := r.connect("sender", nil)
	sender.send(withRetain(publishPacket("old", "1", 1, nil)))
	sender.expect("PUBACK")
	r.fillStore()
	for _, test := range []struct {
		packet.Packet
		response string
	}{
		{publishPacket("clean", "x", 1, nil), "PUBACK"},
		{publishPacket("persistent", "x", 1, nil), "PUBACK"},
		{withRetain(publishPacket("old", "longer", 1, nil)), "PUBACK"},
		{withRetain(publishPacket("old", strings.Repeat("x", 2000), 1, nil)), "PUBACK 0x97"},
		{withRetain(publishPacket("new", "x", 1, nil)), "PUBACK 0x97"},
		{publishPacket("absent", "x", 1, nil), "PUBACK 0x97"},
		{publishPacket("stored", "x", 1, nil), "PUBACK 0x97"},
	} {
		sender.send(test.Packet)
		expect(t, "the response for "+test.Topic, sender.summary(), test.response)
	}
	clean.expect("clean=x")
	persistent.expect("persistent=x")
	expect(t, "retained", r.retainedAt("#"), "old=longer retained")

	r.measure(-rigReserveBytes * 3 / 4)
	sender.send(withRetain(publishPacket("old", "", 1, nil)))
	sender.expect("PUBACK")
	expect(t, "retained after the removal", r.retainedAt("#"), "")
}

func TestSmallWritersOfMQTTShareASixteenthOfTheReserve(t *testing.T) {
	for _, large := range []string{"stored", "retained", "absent"} {
		t.Run(large, func(t *testing.T) {
			r := newRig(t)
			r.createStream(server.StreamConfig{Name: "T", Subjects: []string{"stored.>"}, MaxMsgSize: -1})
			r.connect("absent", expiresAfter(3600)).listen("absent/#", 1).leave()
			sender := r.connect("sender", nil)
			publish := func(kind, name string, bytes int) string {
				p := publishPacket(kind+"/"+name, strings.Repeat("x", bytes), 1, nil)
				p.Retain = kind == "retained"
				sender.send(p)
				return sender.summary()
			}
			expect(t, "the response before the store is full", publish(large, "large", rigReserveBytes/16), "PUBACK")
			for _, kind := range []string{"stored", "retained", "absent"} {
				want := "PUBACK"
				if kind == large {
					want = "PUBACK 0x97"
				}
				r.measure(0)
				expect(t, "the response for "+kind, publish(kind, "small", 4), want)
			}
		})
	}
}

func TestARetainedAlarmWaitsForItsAbsentSubscriberInAFullStore(t *testing.T) {
	r := newRig(t)
	r.connect("absent", expiresAfter(3600)).listen("alarm", 1).leave()
	sender := r.connect("sender", nil)
	r.measure(0)
	sender.send(withRetain(publishPacket("alarm", "fire", 1, nil)))
	sender.expect("PUBACK")
	expect(t, "retained", r.retainedAt("alarm"), "alarm=fire retained")
	expect(t, "the queue", r.broker.registry().Session("absent").Messages(), 1)
}

func TestAFloodOfPassingMessagesLeavesSpaceForStreamsThatTurnOver(t *testing.T) {
	r := newRig(t)
	sender := r.connect("sender", nil)
	payload, passedBytes := strings.Repeat("x", 32<<10), 0
	for range 100 {
		r.fillStore()
		sender.send(publishPacket("a", payload, 1, nil))
		if sender.summary() == "PUBACK" {
			passedBytes += len(payload)
		}
	}
	if passedBytes == 0 || passedBytes > rigReserveBytes/4 {
		t.Errorf("%d bytes have passed at once", passedBytes)
	}
	r.pass(time.Second)
	sender.send(publishPacket("a", payload, 1, nil))
	sender.expect("PUBACK")
}

func TestABirthThatItsStreamRefusesStillEndsOffline(t *testing.T) {
	r := newRig(t)
	r.createStream(server.StreamConfig{Name: "T", Subjects: []string{"tele.>"}, MaxMsgSize: 1})
	monitor := r.connect("monitor", nil).listen("tele/#", 0)
	r.connectAs(loginWithWill("a", "tele/a", "offline"), nil).drop(packet.Error{})
	sensor := r.connectAs(loginWithWill("a", "tele/a", "offline"), nil)
	sensor.send(withRetain(publishPacket("tele/a", "online", 1, nil)))
	sensor.expect("PUBACK 0x97")
	monitor.expect("tele/a=offline, tele/a=online")
	expect(t, "retained", r.retainedAt("#"), "tele/a=online retained")
}

func TestARefusedBirthDoesNotOverwriteALaterRetainedMessage(t *testing.T) {
	r := newRig(t)
	other := r.connect("other", nil)
	other.send(withRetain(publishPacket("a", "old", 1, nil)))
	r.fillStore()
	r.connectAs(loginWithWill("a", "a", "offline"), nil).send(withRetain(publishPacket("a", strings.Repeat("x", 2000), 1, nil)))
	other.send(withRetain(publishPacket("a", "newer", 1, nil)))
	r.measure(1 << 30)
	r.pass(3 * time.Second)
	expect(t, "retained", r.retainedAt("a"), "a=newer retained")
}

// The rule: whatever devices do in a full store, they keep within their part of the reserve. Once there is space again, exactly
// the connected devices are "online".
func TestRandomDevicesKeepWithinTheReserveAndEndInTheirTrueState(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(4) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newRig(t)
		r.createStream(server.StreamConfig{Name: "T", Subjects: []string{"tele.>"}})
		r.connect("opener", nil)
		var devices [12]*client
		stateTopic := func(i int) string { return fmt.Sprint([]string{"tele/", "state/"}[i%2], i) }
		text := func() string { return strings.Repeat("x", random.IntN(2)*random.IntN(60<<10)) }
		act := func(step int) {
			i := random.IntN(len(devices))
			d, topic := devices[i], fmt.Sprint([]string{"tele/x/", "cmd/"}[random.IntN(2)], random.IntN(40))
			switch action := random.IntN(6); {
			case d == nil || d.closed || action == 0:
				d = r.dial(loginWithWill(fmt.Sprint(i), stateTopic(i), "offline"+text()), expiresAfter(uint32(i%3*3600)))
				d.send(withRetain(publishPacket(stateTopic(i), "online", byte(random.IntN(2)), nil)))
				devices[i] = d
			case action == 1:
				d.drop(packet.Error{})
			case action == 2:
				d.send(subscribePacket(1, topic, stateTopic(random.IntN(len(devices)))))
			case action == 3 && seed%2 == 0:
				r.dial(loginWithWill(fmt.Sprint("random", step), topic, text()), expiresAfter(3600))
			default:
				p := publishPacket(topic, text(), byte(random.IntN(2)), nil)
				p.Retain = random.IntN(2) == 0
				d.send(p)
			}
		}
		for step := range 20 {
			act(-step)
		}
		r.pass(time.Second)
		before := r.lastingBytes()
		for step := range 1000 {
			used := r.lastingBytes() - before
			if used > rigReserveBytes*10/16 {
				t.Fatalf("seed %d: after %d steps, %d bytes of the reserve are used", seed, step, used)
			}
			r.measure(min(-used, 0))
			act(step)
			r.pass(5 * frontend.TickInterval)
		}
		r.measure(1 << 30)
		r.pass(3 * time.Second)
		for i, d := range devices {
			isOnline := strings.Contains(r.retainedAt(stateTopic(i)), "=online")
			expect(t, fmt.Sprintf("seed %d: device %d is online", seed, i), isOnline, !d.closed)
		}
	}
}

// lastingBytes is a model of the space that no checkpoint frees.
func (r *rig) lastingBytes() int64 {
	_, bytes := r.machine.Space()
	for _, s := range r.broker.registry().Sessions() {
		bytes += int64(len(s.Will.Append(nil)) + 64*(1+len(s.Subscriptions)))
	}
	return bytes
}
