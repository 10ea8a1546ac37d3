package regression

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
)

// The users of the trials. They are in nats.conf, because a [[user]] table cannot deny a part of a filter.
const (
	fullRights, narrowRights = "full", "narrow"

	trialUsers = `authorization { users: [
  {user: full, password: %[1]s}
  {user: narrow, password: %[1]s, permissions: {
    subscribe: {allow: ["*.out.*", "_INBOX.>"], deny: "*.out.secret"}
    publish: ["*.to-nats", "$JS.API.CONSUMER.MSG.NEXT.>", "$JS.ACK.>"]
    allow_responses: {max: 1, expires: "1h"}
  }}
]}`
)

// marker is the payload of the messages that only mark a position.
const marker = "marker"

// startSharedNode starts the node on which all trials of one release run.
func startSharedNode(t *testing.T, binary string) *site {
	s := newEmptySite(t, binary, 1)
	s.cluster.Include = fmt.Sprintf(trialUsers, password)
	s.start()
	f := &fixture{t: t, site: s}
	_, err := jetStream(t, f.connectNATS(fullRights)).AddStream(&nats.StreamConfig{Name: "commit", MaxMsgs: 1})
	check(t, err)
	return s
}

func jetStream(t *testing.T, nc *nats.Conn) nats.JetStreamContext {
	js, err := nc.JetStream(nats.MaxWait(servers.Timeout))
	check(t, err)
	return js
}

// fixture gives a trial its own subjects on a shared node, a client of each protocol, and the barriers.
type fixture struct {
	t    *testing.T
	site *site
	id   string // the first token of the subjects, and the name of the stream

	nc      *nats.Conn
	js      nats.JetStreamContext
	device  *mqttclient.Client
	markers *nats.Subscription // on "to-nats"

	seen outcome
}

func newFixture(t *testing.T, s *site, number int) *fixture {
	f := &fixture{t: t, site: s, id: fmt.Sprint("t", number)}
	f.nc = f.connectNATS(fullRights)
	f.js = jetStream(t, f.nc)
	f.markers = f.subscribe("to-nats")
	f.device = f.connectDevice(mqttclient.Options{ID: "fixture", User: fullRights})
	f.device.Subscribes(0, f.topic("to-device"))
	return f
}

func (f *fixture) subject(rest string) string { return f.id + "." + rest }
func (f *fixture) topic(rest string) string   { return strings.ReplaceAll(f.subject(rest), ".", "/") }

func (f *fixture) connectNATS(user string) *nats.Conn {
	nc, err := nats.Connect(f.site.nodes[0].URL(), nats.UserInfo(user, password), nats.Timeout(servers.Timeout))
	check(f.t, err)
	f.t.Cleanup(nc.Close)
	return nc
}

func (f *fixture) connectDevice(o mqttclient.Options) *mqttclient.Client {
	o.Version = packet.V5
	o.ID = f.id + o.ID
	o.Password = password
	return mqttclient.Connect(f.t, f.site.mqtt[f.site.nodes[0]], o)
}

func (f *fixture) subscribe(rest string) *nats.Subscription {
	sub, err := f.nc.SubscribeSync(f.subject(rest))
	check(f.t, err)
	f.flush(f.nc)
	return sub
}

func (f *fixture) flush(nc *nats.Conn) { check(f.t, nc.FlushTimeout(servers.Timeout)) }

func (f *fixture) next(sub *nats.Subscription) *nats.Msg {
	f.t.Helper()
	m, err := sub.NextMsg(servers.Timeout)
	check(f.t, err)
	return m
}

func (f *fixture) addStream(config nats.StreamConfig) {
	_, err := f.js.AddStream(&config)
	check(f.t, err)
}

func (f *fixture) store(subject, payload string) {
	_, err := f.js.Publish(subject, []byte(payload))
	check(f.t, err)
}

// awaitRouted returns when NATS has routed the messages that a device has sent.
func (f *fixture) awaitRouted(device *mqttclient.Client) {
	device.Publishes(0, f.topic("to-nats"), marker)
	f.next(f.markers)
}

// settle returns when the log and the broker have dealt with the messages that NATS has routed.
func (f *fixture) settle() {
	f.store("commit", marker)
	check(f.t, f.nc.Publish(f.subject("to-device"), []byte(marker)))
	f.device.Take()
}

// takeSendable returns the messages that the broker can send to a device now, and acknowledges none. The broker sends them
// ahead of its response to a ping, so a missing message costs no timeout.
func (f *fixture) takeSendable(device *mqttclient.Client) (messages []*packet.Packet) {
	check(f.t, device.Send(&packet.Packet{Type: packet.PingReq}))
	for {
		p, err := device.Next(packet.Publish, packet.PingResp)
		check(f.t, err)
		if p.Type == packet.PingResp {
			return messages
		}
		messages = append(messages, p)
	}
}
