package clients

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/servers"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

// plant is a cluster without logins whose nodes a test may kill. The streams IN and OUT store in.* and out.*.
type plant struct {
	servers.Cluster
	t         *testing.T
	nodes     []*servers.Node
	mqtt, web []string
	js        jetstream.JetStream
}

func startPlant(t *testing.T, size int) *plant {
	p := &plant{t: t, Cluster: servers.Cluster{Folder: t.TempDir(), WhenMajorityLost: "wait"}}
	must(t, p.AddMembers(size))
	var urls []string
	for i, m := range p.Members {
		p.mqtt, p.web = append(p.mqtt, servers.Address(t)), append(p.web, servers.Address(t))
		m.Include = fmt.Sprintf("mqtt { listen: %q }\nwebsocket { listen: %q, no_tls: true }", p.mqtt[i], p.web[i])
		arguments, err := p.Configure(m)
		must(t, err)
		n := &servers.Node{Member: m, Program: holdfast(), Arguments: arguments}
		must(t, n.Start())
		t.Cleanup(func() {
			n.Process.Kill()
			if t.Failed() {
				t.Logf("end of the log of %s:\n%s", m.Name, m.LastLines(30))
			}
		})
		p.nodes, urls = append(p.nodes, n), append(urls, m.URL())
	}
	must(t, p.WaitWhole(t.Context(), servers.Timeout))
	nc, err := nats.Connect(strings.Join(urls, ","), nats.MaxReconnects(-1), nats.ReconnectWait(0))
	must(t, err)
	t.Cleanup(nc.Close)
	p.js, err = jetstream.New(nc)
	must(t, err)
	for _, root := range []string{"in", "out"} {
		wait.For(t, servers.Timeout, "the stream is created", func() error {
			_, err := p.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: strings.ToUpper(root), Subjects: []string{root + ".*"}})
			return err
		})
	}
	return p
}

// feed stores a message for a relay, once.
func (p *plant) feed(relay, text string) {
	wait.For(p.t, servers.Timeout, "the message is stored", func() error {
		_, err := p.js.Publish(p.t.Context(), "in."+relay, []byte(text), jetstream.WithMsgID(relay+text))
		return err
	})
}

// awaitRelayed waits for the last of the texts, and compares everything that a relay has passed on.
func (p *plant) awaitRelayed(relay string, running *program, want []string) {
	var got []string
	next := uint64(1)
	running.await(relay+" passes on "+want[len(want)-1], func() error {
		stream, err := p.js.Stream(p.t.Context(), "OUT")
		for err == nil && !slices.Contains(got, want[len(want)-1]) {
			var m *jetstream.RawStreamMsg
			m, err = stream.GetMsg(p.t.Context(), next, jetstream.WithGetMsgSubject("out."+relay))
			if err == nil {
				got, next = append(got, string(m.Data)), m.Sequence+1
			}
		}
		return err
	})
	if !slices.Equal(got, want) {
		p.t.Errorf("%s has passed on\n%q, want\n%q\n%s", relay, got, want, &running.output)
	}
}

// checkRelays kills each node in turn while messages flow. Each relay must pass on each message once, and in order.
func (p *plant) checkRelays(relays map[string]*program) {
	const perRound = 20
	var texts []string
	feed := func() {
		for range perRound {
			texts = append(texts, fmt.Sprint("m", len(texts)))
			for name := range relays {
				p.feed(name, texts[len(texts)-1])
			}
		}
	}
	for _, n := range p.nodes {
		feed()
		n.Process.Kill()
		feed()
		must(p.t, n.Start())
		must(p.t, p.WaitWhole(p.t.Context(), servers.Timeout))
		for name, running := range relays {
			p.awaitRelayed(name, running, texts)
		}
	}
}

func (p *program) awaitOutput(text string) *program {
	p.t.Helper()
	p.await(text, func() error {
		if !strings.Contains(p.output.String(), text) {
			return fmt.Errorf("it prints\n%s", &p.output)
		}
		return nil
	})
	return p
}

func TestDevicesInJavaScriptGoOnWhileNodesAreKilled(t *testing.T) {
	tier.Long(t)
	node, project := tier.Program(t, "node"), npmProject(t, "testdata/devices", "devices")
	p := startPlant(t, 3)
	const birth = "spBv1.0/plant/NBIRTH/edge"
	watcher := mqttclient.Connect(t, p.mqtt[2], mqttclient.Options{}).Subscribes(0, birth)
	_, err := p.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "EDGE", Subjects: []string{"spBv1//0.>"}})
	must(t, err)
	relay := start(t, nil, node, filepath.Join(project, "relay.mjs"), "web", "ws://"+p.web[0], "ws://"+p.web[1], "ws://"+p.web[2])
	edge := start(t, nil, node, filepath.Join(project, "sparkplug.mjs"), "tcp://"+p.mqtt[0])
	relay.awaitOutput("subscribed")
	watcher.Take()

	p.checkRelays(map[string]*program{"web": relay})

	// The edge node has died with its node once, and must not seem dead now.
	edge.await("the edge node is born again", func() error {
		stream, err := p.js.Stream(t.Context(), "EDGE")
		var kinds []string
		for seq := uint64(1); err == nil; seq++ {
			var m *jetstream.RawStreamMsg
			if m, err = stream.GetMsg(t.Context(), seq); err == nil {
				kinds = append(kinds, strings.Split(m.Subject, ".")[2])
			}
		}
		if !strings.HasSuffix(strings.Join(kinds, " "), "NDEATH NBIRTH") {
			return fmt.Errorf("the stream has %q", kinds)
		}
		return nil
	})
	certificate := mqttclient.Connect(t, p.mqtt[1], mqttclient.Options{}).Subscribes(0, "$sparkplug/certificates/#").Take()
	if certificate.Topic != "$sparkplug/certificates/"+birth {
		t.Errorf("the certificate has the topic %s", certificate.Topic)
	}
}

func TestAMosquittoBridgeWithDefaultSettingsHasNoEcho(t *testing.T) {
	tier.Long(t)
	broker := tier.Program(t, "mosquitto", root+".tools/mosquitto/usr/sbin/mosquitto")
	p, listener := startPlant(t, 1), servers.Address(t)
	host, port, _ := net.SplitHostPort(listener)
	settings := fmt.Sprintf("user root\nlistener %s %s\nallow_anonymous true\nlog_type all\n"+
		"connection holdfast\naddress %s\ntopic shop/# both 1\n", port, host, p.mqtt[0])
	file := filepath.Join(t.TempDir(), "mosquitto.conf")
	must(t, os.WriteFile(file, []byte(settings), 0o600))
	start(t, nil, broker, "-c", file).awaitOutput("Received SUBACK")

	var ends []*mqttclient.Client
	for _, address := range []string{listener, p.mqtt[0]} {
		ends = append(ends, mqttclient.Connect(t, address, mqttclient.Options{}).Subscribes(1, "shop/#"))
	}
	for round := range 3 { // an echo would take the place of the next message
		for from, publisher := range ends {
			for qos := range byte(2) {
				topic := fmt.Sprintf("shop/%d/%d/%d", round, from, qos)
				must(t, publisher.Publish(mqttclient.Retained(qos, topic, "on")))
				for _, end := range ends {
					end.Gets(topic + " on")
				}
			}
		}
	}
	mqttclient.Connect(t, listener, mqttclient.Options{}).Subscribes(1, "shop/0/1/1").Gets("shop/0/1/1 on")
	mqttclient.Connect(t, p.mqtt[0], mqttclient.Options{}).Subscribes(1, "shop/0/0/1").Gets("shop/0/0/1 on")
}
