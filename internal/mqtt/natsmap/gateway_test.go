package natsmap

import (
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
)

// gateway is the MQTT gateway of a real NATS server, with one device and one NATS client.
type gateway struct {
	*testing.T
	device net.Conn
	client *nats.Conn
}

func startGateway(t *testing.T) gateway {
	g := gateway{T: t}
	s, err := server.NewServer(&server.Options{
		ServerName: "gateway", Host: "127.0.0.1", Port: -1, NoSigs: true, JetStream: true, StoreDir: t.TempDir(),
		MQTT: server.MQTTOpts{Host: "127.0.0.1", Port: -1},
	})
	g.check(err)
	s.Start()
	t.Cleanup(s.WaitForShutdown)
	t.Cleanup(s.Shutdown)
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server did not start")
	}
	state, err := s.Varz(nil)
	g.check(err)
	g.client, err = nats.Connect(s.ClientURL())
	g.check(err)
	t.Cleanup(g.client.Close)
	g.device, err = net.Dial("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(state.MQTT.Port)))
	g.check(err)
	t.Cleanup(func() { g.device.Close() })
	g.check(g.device.SetDeadline(time.Now().Add(time.Minute)))
	g.send(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: packet.V311, ClientID: "device", CleanStart: true}})
	g.receive()
	return g
}

func (g gateway) check(err error) {
	g.Helper()
	if err != nil {
		g.Fatal(err)
	}
}

func (g gateway) send(p packet.Packet) {
	_, err := g.device.Write(packet.Append(nil, packet.V311, &p))
	g.check(err)
}

func (g gateway) receive() paho.ControlPacket {
	p, err := paho.ReadPacket(g.device)
	g.check(err)
	return p
}

func TestTopicsKeepTheSubjectAndTheHeaderOfTheGateway(t *testing.T) {
	g := startGateway(t)
	all, err := g.client.SubscribeSync(">")
	g.check(err)
	g.check(g.client.Flush())
	random := rand.New(rand.NewPCG(3, 4))
	for range 500 {
		topic := strings.Join(randomLevels(random, "a", "", "", ".", "..", "a.", ".a", "a*", ">>", "%20", "°\u00a0\ufffd"), "/")
		if topic == "" {
			continue
		}
		g.send(packet.Packet{Type: packet.Publish, Topic: topic, Payload: []byte("mine")})
		// The gateway's own requests to JetStream arrive too.
		m := &nats.Msg{}
		for string(m.Data) != "mine" {
			m, err = all.NextMsg(time.Minute)
			g.check(err)
		}
		if got, err := Subject(topic); got != m.Subject {
			t.Fatalf("%q: got %q, %v; the gateway has %q", topic, got, err, m.Subject)
		}
		if ours, _ := nats.DecodeHeadersMsg(AppendHeader(nil, 0, nil)); ours.Get(fieldQoS) != m.Header.Get(fieldQoS) {
			t.Fatalf("got %q; the gateway has %q", ours, m.Header)
		}
	}
}

func TestSubjectsKeepTheTopicOfTheGateway(t *testing.T) {
	g := startGateway(t)
	g.send(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{{Filter: "+/+/#"}}})
	g.receive()
	random := rand.New(rand.NewPCG(5, 6))
	for range 500 {
		choices := []string{"a", "/", "//", "///", "a/b", "/a", "a/", "a//b", "a*", "°"}
		subject := strings.Join(append(randomLevels(random, choices...), randomLevels(random, choices...)...), ".")
		g.check(g.client.Publish(subject, nil))
		want := g.receive().(*paho.PublishPacket).TopicName
		if got, ok := AppendTopic(nil, subject); !ok || string(got) != want {
			t.Fatalf("%q: got %q, %v; the gateway has %q", subject, got, ok, want)
		}
	}
}
