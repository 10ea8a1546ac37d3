package integration

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers/mqttclient"
	"holdfast/test/slowline"
	"holdfast/test/tier"
)

// initialized is a single node as `init --secure --mqtt` writes it. It has the default ports, on a loopback address of its own.
type initialized struct {
	*node
	t *testing.T
}

func initialize(t *testing.T, flags ...string) initialized {
	s := initialized{t: t, node: &node{name: "n1", at: freeAddress(t), folder: t.TempDir()}}
	s.args = []string{"run", "--config", s.path("n1/holdfast.toml")}
	s.command(append([]string{"init", "--secure", "--mqtt", "n1=" + s.at.Host}, flags...)...)
	s.write("n1/holdfast.toml", strings.ReplaceAll(s.read("n1/holdfast.toml"), "127.0.0.1:", s.at.Host+":"))
	t.Cleanup(func() { (&cluster{nodes: []*node{s.node}}).end(t) })
	return s
}

func (s initialized) command(words ...string) {
	e := runToEnd(s.t, nil, append(words, "--dir", s.folder)...)
	if e.code != 0 {
		s.t.Fatalf("holdfast %q:\n%s", words, e.output)
	}
}

func (s initialized) read(name string) string {
	text, err := os.ReadFile(s.path(name))
	must(s.t, err)
	return string(text)
}

func (s initialized) write(name, text string) {
	must(s.t, os.WriteFile(s.path(name), []byte(text), 0o600))
}

// declare replaces the streams that init has declared.
func (s initialized) declare(tables string) {
	streams := regexp.MustCompile(`(?m)^\[\[stream\]\]\n([^\[\n].*\n)*`)
	s.write("site.toml", streams.ReplaceAllString(s.read("site.toml"), "")+"\n"+tables)
}

func (s initialized) password(user string) string {
	return strings.TrimSpace(s.read(filepath.Join("clients", user+".password")))
}

// serve starts the node, and returns its administrator when the streams exist.
func (s initialized) serve(streams ...string) *client {
	s.start(s.t)
	var nc *nats.Conn
	eventually(s.t, readyLimit, "the node takes no client", func() (err error) {
		nc, err = nats.Connect("tls://"+s.at.Host+":4222", nats.RootCAs(s.path("ca.pem")), nats.UserInfo("admin", s.password("admin")))
		return err
	})
	s.t.Cleanup(nc.Close)
	c := withConnection(s.t, nc)
	for _, name := range streams {
		eventually(s.t, readyLimit, name+" is missing", func() error {
			_, err := c.js.Stream(c.ctx, name)
			return err
		})
	}
	return c
}

func (s initialized) session(id string) *mqttclient.Client {
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM([]byte(s.read("ca.pem")))
	return mqttclient.Connect(s.t, s.at.Host+":8883", mqttclient.Options{
		Version: packet.V5, ID: id, Persistent: true, User: "app", Password: s.password("app"),
		Dial: func(address string) (net.Conn, error) { return tls.Dial("tcp", address, config) },
	})
}

// exampleOfASiteAndItsHub returns the two blocks of that section.
func exampleOfASiteAndItsHub(t *testing.T) (ofHub, ofSite string) {
	page, err := os.ReadFile("../../docs/develop/mqtt.md")
	must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Devices at a site and its hub\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```toml\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) != 2 {
		t.Fatalf("the section has %d blocks, want 2", len(blocks))
	}
	return blocks[0][1], blocks[1][1]
}

const longExpiry = 3600 // seconds

var backlogProperties = packet.Properties{
	PayloadFormat: new(byte(1)), MessageExpiry: new(uint32(longExpiry)), ContentType: new("text/plain"),
	ResponseTopic: "responses/pump", CorrelationData: []byte{0, 1}, User: []packet.UserProperty{{Name: "unit", Value: "°C"}},
}

func publishBacklog(t *testing.T, d *mqttclient.Client, topic, retainedTopic string) {
	stale, described := mqttclient.Message(1, topic, "stale"), mqttclient.Message(2, topic, "described")
	stale.Properties = &packet.Properties{MessageExpiry: new(uint32(1))}
	described.Properties = &backlogProperties
	do(t, d.Publish(stale), d.Publish(described))
	for _, text := range numbered("number", 20) {
		d.Publishes(1, topic, text)
	}
	d.Retains(retainedTopic, "old")
	d.Retains(retainedTopic, "new")
}

func checkBacklog(t *testing.T, d *mqttclient.Client, topic, retainedTopic string) {
	got := takeWithQoS(t, d, 2, topic+" described").Properties
	if got == nil || got.MessageExpiry == nil || *got.MessageExpiry >= longExpiry {
		t.Fatalf("the properties on %s lack the remaining expiry: %+v", topic, got)
	}
	got.MessageExpiry = backlogProperties.MessageExpiry
	got.User = slices.DeleteFunc(got.User, func(p packet.UserProperty) bool { return p.Name == "Holdfast-Site" })
	if !reflect.DeepEqual(*got, backlogProperties) {
		t.Errorf("the properties on %s are %+v, want %+v", topic, *got, backlogProperties)
	}
	for _, text := range append(numbered(topic+" number", 20), retainedTopic+" old", retainedTopic+" new") {
		takeWithQoS(t, d, 1, text)
	}
}

func takeWithQoS(t *testing.T, d *mqttclient.Client, qos byte, text string) *packet.Packet {
	t.Helper()
	m := d.Take()
	if mqttclient.Text(m) != text || m.QoS != qos {
		t.Fatalf("got %q with QoS %d, want %q with QoS %d", mqttclient.Text(m), m.QoS, text, qos)
	}
	return m
}

func TestTheManualsDevicesAtASiteAndItsHub(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	ofHub, ofSite := exampleOfASiteAndItsHub(t)
	hub := initialize(t)
	line, err := slowline.Open(hub.at.Host, hub.at.Host+":7522", 0, 0)
	must(t, err)
	defer line.Close()
	hub.declare(fmt.Sprintf("%s\n[site_port]\naddresses = [%q]\n", ofHub, line.Address()))
	hub.command("invite", "north", "--collect", "READINGS:ALL", "--receive", "COMMANDS")
	site := initialize(t, "--hub", hub.path("invitations/north.toml"))
	site.declare(ofSite)
	hub.command("prepare")
	site.command("prepare")
	office := hub.serve("ALL", "COMMANDS")
	site.serve("READINGS", "COMMANDS")

	control, pump := hub.session("control").Subscribes(2, "readings/#"), site.session("pump").Subscribes(2, "commands/#", "settings/#")
	exchange := func(qos byte) {
		pump.Publishes(qos, "readings/pump", "live")
		takeWithQoS(t, control, qos, "readings/pump live")
		control.Publishes(qos, "commands/pump", "live")
		takeWithQoS(t, pump, qos, "commands/pump live")
	}
	for _, qos := range []byte{2, 1, 0} {
		exchange(qos)
	}
	pump.Leaves()

	line.Cut()
	publishBacklog(t, site.session("sensor"), "readings/pump", "readings/state")
	publishBacklog(t, control, "commands/pump", "settings/mode")
	setting := &nats.Msg{Subject: "settings.rate", Header: nats.Header{"Mqtt-Retain": {"1"}}, Data: []byte("5")}
	_, err = office.js.PublishMsg(office.ctx, setting)
	must(t, err)
	site.kill(t)
	time.Sleep(2 * time.Second) // the stale messages expire
	line.Mend()
	atSite := site.serve("READINGS", "COMMANDS")

	checkBacklog(t, control, "readings/pump", "readings/state")
	eventually(t, readyLimit, "the site lacks the last setting", func() error {
		_, err := atSite.legacy.GetLastMsg("COMMANDS", "settings.rate")
		return err
	})
	pump = site.session("pump")
	checkBacklog(t, pump, "commands/pump", "settings/mode")
	takeWithQoS(t, pump, 2, "settings/rate 5")
	exchange(1)
	for text, at := range map[string]initialized{"readings/state new": hub, "settings/mode new": site, "settings/rate 5": site} {
		newcomer := at.session(randomWord()).Subscribes(1, strings.Fields(text)[0])
		check(t, "the retain flag of "+text, takeWithQoS(t, newcomer, 1, text).Retain, true)
	}
}
