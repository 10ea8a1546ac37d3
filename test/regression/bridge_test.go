package regression

import (
	"fmt"
	"slices"
	"strings"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/farbroker"
	"holdfast/test/servers/farbroker/farserver"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/wait"
)

// bridgeScene has a device at the site, and the far side of the site's bridge.
type bridgeScene struct {
	*scene
	far        *farserver.Server
	device     *mqttclient.Client
	subscribes int // that the far side will have had when the present line is ready
}

// cutBridge lets both sides retain and clear the same few values, between outages of the line.
func cutBridge(s *scene) {
	const table = `[[mqtt.bridge]]
name = "cloud"
addresses = [%q]
no_tls = true
resubscribe = true
in = ["down/#", "both/#"]
out = ["up/#", "both/#"]
`
	far, err := farserver.Start("127.0.0.1", farbroker.Limits{}, nil)
	check(s.t, err)
	s.t.Cleanup(far.Close)
	far.With(func(b *farbroker.Broker) { b.Values = map[string]string{} })
	s.cluster.Tables = fmt.Sprintf(table, far.Address())
	s.start()
	b := &bridgeScene{scene: s, far: far, subscribes: 2}
	b.device = mqttclient.Connect(s.t, s.address, mqttclient.Options{Dial: dial}).Subscribes(0, "down/#", "both/own")
	b.hear()

	b.retainFar("down/door", "open")
	b.retainFar("down/door", "open")
	s.note("the site hears a command that is given twice", b.hear())
	b.device.Retains("down/door", "")
	b.device.Gets("down/door ")
	s.note("the site hears after it has cleared that command", b.outage(func() {}))
	s.note("the site hears the commands of an outage", b.outage(func() {
		b.retainFar("down/door", "shut")
		b.retainFar("down/door", "open")
	}))
	s.note("the site hears in a new session", b.outage(func() {
		b.device.Retains("both/own", "ours")
		far.With((*farbroker.Broker).LoseSession)
		b.retainFar("both/own", "theirs")
	}))

	check(s.t, b.device.Publish(mqttclient.Retained(0, "both/reading", "21")))
	s.note("the QoS of a retained reading", fmt.Sprint(b.awaitFar("both/reading", "21").QoS))
	far.With(func(b *farbroker.Broker) { s.note("the far side retains", fmt.Sprint(b.Values)) })
}

func (b *bridgeScene) retainFar(topic, payload string) {
	b.far.With(func(far *farbroker.Broker) { far.Publish(*mqttclient.Retained(1, topic, payload)) })
}

func (b *bridgeScene) await(what string, isReached func(*farbroker.Broker) bool) {
	wait.Until(b.t, timeout, what, func() (reached bool) {
		b.far.With(func(far *farbroker.Broker) { reached = isReached(far) })
		return reached
	})
}

func (b *bridgeScene) awaitFar(topic, payload string) (got packet.Packet) {
	b.await(topic+" has crossed", func(far *farbroker.Broker) bool {
		at := slices.IndexFunc(far.Got, func(p packet.Packet) bool { return p.Topic == topic && string(p.Payload) == payload })
		if at >= 0 {
			got = far.Got[at]
		}
		return at >= 0
	})
	return got
}

// hear returns what the device has got, once the line has subscribed and both sides have sent all.
func (b *bridgeScene) hear() string {
	b.await("the bridge has subscribed", func(far *farbroker.Broker) bool { return far.Subscribes == b.subscribes })
	b.far.With(func(far *farbroker.Broker) {
		far.Got = nil
		far.Publish(*mqttclient.Message(1, "down/mark", ""))
	})
	var heard []string
	for m := b.device.Take(); m.Topic != "down/mark"; m = b.device.Take() {
		heard = append(heard, mqttclient.Text(m))
	}
	b.device.Publishes(1, "up/mark", "")
	b.awaitFar("up/mark", "")
	b.await("the bridge has acknowledged all", func(far *farbroker.Broker) bool { return len(far.Pending) == 0 })
	return strings.Join(heard, ", ")
}

// outage returns what the device has got from its beginning until the next line is ready.
func (b *bridgeScene) outage(meanwhile func()) string {
	b.far.With(func(far *farbroker.Broker) {
		far.JudgeLogin = func(*packet.Login) farbroker.Verdict { return farbroker.Verdict{HangsUp: true} }
		far.HangUp()
	})
	meanwhile()
	b.far.With(func(far *farbroker.Broker) { far.JudgeLogin = nil })
	b.subscribes += 2
	return b.hear()
}
