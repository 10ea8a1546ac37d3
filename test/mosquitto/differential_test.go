package mosquitto

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/mqtt/packet"
	"holdfast/test/servers"
	"holdfast/test/tier"
	"holdfast/test/wait"
)

var seeds = flag.Int("seeds", 40, "how many seeded scripts both brokers get")

const stepsPerSeed = 150

func TestClientsReceiveTheSameAsFromMosquitto(t *testing.T) {
	tier.Long(t)
	addresses := [2]string{startMosquitto(t), servers.Address(t)}
	startNode(t, addresses[1])
	playScripts(t, *seeds, addresses, false)
}

func TestOverlappingSubscriptionsGetTheSameCopiesAsFromMosquitto(t *testing.T) {
	tier.Long(t)
	addresses := [2]string{startMosquitto(t), servers.Address(t)}
	startNode(t, addresses[1])
	playScripts(t, *seeds/4, addresses, true)
}

// playScripts can give two devices overlapping subscriptions.
func playScripts(t *testing.T, count int, addresses [2]string, overlaps bool) {
	for seed := range count {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newScript(t, seed, addresses)
			if overlaps {
				s.overlap(s.devices[2])
				s.overlap(s.devices[3])
			}
			for range stepsPerSeed {
				s.step()
				s.compare()
			}
			if s.messages == 0 {
				t.Error("no client has received a message")
			}
		})
	}
}

func startMosquitto(t *testing.T) (address string) {
	address = servers.Address(t)
	runMosquitto(t, listenerAt(address)+"allow_anonymous true\n", address)
	return address
}

// runMosquitto takes the address of the last listener.
func runMosquitto(t *testing.T, settings, address string) {
	program, err := filepath.Abs(tier.Program(t, "mosquitto", tools+"usr/sbin/mosquitto"))
	must(t, err)
	directory := t.TempDir()
	settings = "max_inflight_messages 1000\nset_tcp_nodelay true\n" + settings
	if os.Getuid() == 0 { // a process that changes its account would outlive a killed test
		settings += "user root\n"
	}
	must(t, os.WriteFile(filepath.Join(directory, "mosquitto.conf"), []byte(settings), 0o600))
	process, err := servers.Here().Start(directory, filepath.Join(directory, "log"), program, "-c", "mosquitto.conf")
	must(t, err)
	t.Cleanup(process.Kill)
	must(t, wait.Poll(servers.Timeout, func() error {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	}))
}

// The topics and filters below a script's own first level. A device takes one filter of each family, so that its
// subscriptions do not overlap by themselves.
var (
	topics   = []string{"a", "a/x", "a/y", "a/x/z", "b/Living room", "b//pi.local", "b/*", "jobs/1", "jobs/2"}
	families = [][]string{{"a/#", "a/+", "a/x", "a/x/#"}, {"b/#", "b/+", "b/+/pi.local", "b/*"}, {"will/+"}, {"jobs/+"}}
)

// twins are the same client at Mosquitto and at Holdfast.
type twins [2]*client

func (both twins) do(action func(*client)) {
	for _, c := range both {
		action(c)
	}
}

// device is a client ID of a script.
type device struct {
	twins
	id       string
	version  packet.Version
	filters  []packet.Filter
	connects int

	connected, durable, hasWill bool
	overlaps                    bool // each of its subscriptions has an identifier of its own
	aliases                     map[uint16]string
}

// script draws the steps for one seed.
type script struct {
	t       *testing.T
	random  *rand.Rand
	prefix  string // of all topics
	devices []*device
	// witness subscribes to the wills, and to a shared subscription for markers. Both reach subscribers later than a ping.
	witness  twins
	history  []string
	lastID   uint16
	messages int
}

func newScript(t *testing.T, seed int, addresses [2]string) *script {
	s := &script{t: t, random: rand.New(rand.NewPCG(uint64(seed), 0)), prefix: fmt.Sprintf("s%d/", seed)}
	newTwins := func(version packet.Version) twins {
		return twins{{t: t, address: addresses[0], version: version}, {t: t, address: addresses[1], version: version}}
	}
	for i, version := range []packet.Version{packet.V31, packet.V311, packet.V5, packet.V5, packet.V5} {
		d := &device{twins: newTwins(version), id: fmt.Sprintf("s%d-%d", seed, i), version: version}
		for _, family := range families {
			// Mosquitto keeps these two options when a subscription is replaced.
			f := packet.Filter{Filter: s.prefix + pick(s, family...), NoLocal: s.oneIn(3), RetainAsPublished: s.oneIn(2)}
			d.filters = append(d.filters, f)
		}
		// A broker may choose any member of a group, so each group has one.
		shared := &d.filters[len(d.filters)-1]
		shared.Filter = packet.SharePrefix + d.id + "/" + shared.Filter
		shared.NoLocal = false
		s.devices = append(s.devices, d)
	}
	s.witness = newTwins(packet.V311)
	s.witness.do(func(c *client) {
		c.connect(packet.Packet{Type: packet.Connect, Login: &packet.Login{Version: c.version, CleanStart: true}})
		filters := []packet.Filter{{Filter: s.prefix + "will/+"}, {Filter: packet.SharePrefix + "witness/" + s.prefix + "marker"}}
		c.request(packet.Packet{Type: packet.Subscribe, ID: 1, Filters: filters}, packet.SubAck)
	})
	return s
}

// overlap gives a device of MQTT 5 the other filters of the first family too.
func (s *script) overlap(d *device) {
	d.overlaps = true
	for _, filter := range families[0] {
		if s.prefix+filter != d.filters[0].Filter {
			d.filters = append(d.filters, packet.Filter{Filter: s.prefix + filter, NoLocal: s.oneIn(3), RetainAsPublished: s.oneIn(2)})
		}
	}
}

func pick[T any](s *script, choices ...T) T { return choices[s.random.IntN(len(choices))] }

func (s *script) oneIn(n int) bool { return s.random.IntN(n) == 0 }

func (s *script) qos() byte { return pick[byte](s, 0, 1, 2) }

func (s *script) nextID() uint16 {
	s.lastID++
	return s.lastID
}

func (s *script) record(d *device, format string, args ...any) {
	s.history = append(s.history, fmt.Sprintf("%s (level %d) ", d.id, d.version)+fmt.Sprintf(format, args...))
}

func (s *script) step() {
	d := pick(s, s.devices...)
	// Holdfast slows down a client ID that connects more often.
	mayReconnect := d.connects < 15
	switch n := s.random.IntN(100); {
	case !d.connected && (n < 50 || d.connects == 0), n < 5 && mayReconnect:
		s.connect(d)
	case !d.connected:
	case n < 14 && mayReconnect:
		s.leave(d)
	case n < 36:
		s.subscribe(d)
	case n < 40:
		p := packet.Packet{Type: packet.Unsubscribe, ID: s.nextID(), Filters: []packet.Filter{pick(s, d.filters...)}}
		s.record(d, "unsubscribes from %s", p.Filters[0].Filter)
		d.do(func(c *client) { c.request(p, packet.UnsubAck) })
	case n < 55:
		completes := !s.oneIn(3)
		s.record(d, "acknowledges; completes=%t", completes)
		d.do(func(c *client) { c.acknowledge(completes) })
	default:
		s.publish(d)
	}
}

func (s *script) connect(d *device) {
	login := &packet.Login{Version: d.version, ClientID: d.id, CleanStart: s.oneIn(4)}
	// Mosquitto drops the will of a connection whose session is taken over and continued.
	login.CleanStart = login.CleanStart || (d.connected && d.hasWill && d.durable)
	p := packet.Packet{Type: packet.Connect, Login: login}
	d.durable = !login.CleanStart
	if d.version == packet.V5 {
		d.durable = !s.oneIn(4)
		if d.durable {
			p.Properties = &packet.Properties{SessionExpiry: new(uint32(3600))}
		}
	}
	if s.oneIn(2) {
		login.Will = &packet.Will{Topic: s.prefix + "will/" + d.id, Payload: fmt.Append(nil, "will ", s.nextID()), QoS: s.qos(), Retain: s.oneIn(3)}
		login.Will.Properties = s.properties(d)
	}
	s.record(d, "connects; takeover=%t clean=%t durable=%t will=%+v", d.connected, login.CleanStart, d.durable, login.Will)
	d.do(func(c *client) { c.connect(p) })
	if d.overlaps { // only Holdfast keeps the copy with QoS 0 of a message that waits for another subscription
		c := d.twins[1]
		c.ping()
		c.messages = slices.DeleteFunc(c.messages, func(p packet.Packet) bool { return p.QoS == 0 && strings.HasPrefix(p.Topic, s.prefix+"a") })
	}
	if d.connected {
		s.awaitWill(d)
	}
	d.connects++
	d.connected = true
	d.hasWill = login.Will != nil
	d.aliases = map[uint16]string{}
}

func (s *script) awaitWill(d *device) {
	if d.hasWill {
		s.witness.do(func(c *client) { c.await(packet.Publish) })
	}
}

func (s *script) leave(d *device) {
	p := packet.Packet{Type: packet.Disconnect}
	if d.version == packet.V5 && s.oneIn(3) {
		p.Reason = packet.DisconnectWithWill
	}
	isPolite := s.oneIn(2)
	s.record(d, "leaves; DISCONNECT=%t %v", isPolite, p.Reason)
	d.do(func(c *client) {
		if isPolite {
			c.send(p)
		}
		c.hangUp()
	})
	if !isPolite || p.Reason != packet.Success {
		s.awaitWill(d)
	}
	d.connected = false
}

func (s *script) subscribe(d *device) {
	p := packet.Packet{Type: packet.Subscribe, ID: s.nextID()}
	count := pick(s, 1, 2, 3)
	if d.overlaps {
		count = 1
	}
	for _, at := range s.random.Perm(len(d.filters))[:count] {
		f := d.filters[at]
		f.QoS = s.qos()
		f.RetainHandling = pick(s, packet.SendRetained, packet.SendRetainedIfNew, packet.SendNoRetained)
		if strings.HasPrefix(f.Filter, packet.SharePrefix) { // only Holdfast keeps messages for a group with QoS 0
			f.QoS = max(f.QoS, 1)
		}
		p.Filters = append(p.Filters, f)
	}
	if d.version == packet.V5 && (s.oneIn(2) || d.overlaps) {
		p.Properties = &packet.Properties{SubscriptionIDs: []uint32{uint32(p.ID) * 1000}}
	}
	s.record(d, "subscribes to %+v; id=%t", p.Filters, p.Properties != nil)
	d.do(func(c *client) {
		earlier := len(c.open)
		c.request(p, packet.SubAck)
		c.ping()
		if len(c.open) > earlier { // Holdfast does not repeat a retained message that has been replaced
			c.acknowledge(false)
		}
	})
}

func (s *script) properties(d *device) *packet.Properties {
	if d.version < packet.V5 || s.oneIn(2) {
		return nil
	}
	return pick(s,
		&packet.Properties{PayloadFormat: new(byte(1)), ContentType: new("text/plain; charset=ü")},
		&packet.Properties{ResponseTopic: s.prefix + "a/x", CorrelationData: []byte{0, '\r', '\n', 0xff}},
		&packet.Properties{MessageExpiry: new(uint32(3600))},
		&packet.Properties{User: []packet.UserProperty{{Name: "b", Value: " 1 "}, {Name: "Nats-Rollup", Value: "all"}, {Name: "b", Value: ""}}},
	)
}

func (s *script) publish(d *device) {
	id := s.nextID()
	p := packet.Packet{Type: packet.Publish, Topic: s.prefix + pick(s, topics...), QoS: s.qos(), Retain: s.oneIn(4), Properties: s.properties(d)}
	if !p.Retain || !s.oneIn(4) {
		p.Payload = fmt.Append(nil, "message ", id)
	}
	if p.QoS > 0 {
		p.ID = id
	}
	topic := p.Topic
	if d.version == packet.V5 && s.oneIn(3) {
		topic = s.addAlias(d, &p)
	}
	// Mosquitto sends retained messages to a shared subscription.
	p.Retain = p.Retain && !strings.Contains(topic, "/jobs/")
	s.record(d, "publishes %q to %q; qos=%d retain=%t properties=%t", p.Payload, topic, p.QoS, p.Retain, p.Properties != nil)
	d.do(func(c *client) {
		switch p.QoS {
		case 0:
			c.send(p)
			c.send(packet.Packet{Type: packet.Publish, Topic: s.prefix + "marker"})
		case 1:
			c.request(p, packet.PubAck)
		case 2:
			c.request(p, packet.PubRec)
			c.request(packet.Packet{Type: packet.PubRel, ID: id}, packet.PubComp)
		}
	})
	if p.QoS == 0 {
		s.witness.do(func(c *client) { c.await(packet.Publish) })
	}
}

// addAlias sets an alias or uses one. It returns the topic that the message has then.
func (s *script) addAlias(d *device, p *packet.Packet) string {
	if p.Properties == nil {
		p.Properties = &packet.Properties{}
	}
	alias := pick[uint16](s, 1, 2, 10)
	p.Properties.TopicAlias = alias
	if d.aliases[alias] != "" && s.oneIn(2) {
		p.Topic = ""
	} else {
		d.aliases[alias] = p.Topic
	}
	return d.aliases[alias]
}

// compare checks what all clients have received in the last step.
func (s *script) compare() {
	s.compareTwins("the witness", s.witness)
	for _, d := range s.devices {
		if d.connected {
			s.compareTwins(d.id, d.twins)
		}
	}
}

func (s *script) compareTwins(name string, both twins) {
	both.do((*client).ping)
	s.messages += len(both[0].messages)
	want, got := both[0].received(), both[1].received()
	if !slices.Equal(got, want) {
		lines := func(all []string) string { return "\n\t" + strings.Join(all, "\n\t") }
		s.t.Fatalf("after the steps%s\n%s has received from Mosquitto%s\nand from Holdfast%s", lines(s.history), name, lines(want), lines(got))
	}
}
