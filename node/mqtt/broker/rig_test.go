package broker

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/topictree"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/serving/frontend"
	"holdfast/protocol"
)

// rig is a Broker that leads a cluster of one, with a log that commits at once and a NATS server that records.
type rig struct {
	Node    // the methods that the Broker does not call
	t       testing.TB
	broker  *Broker
	machine *machine.Machine
	queue   frontend.Queue
	results machine.Results
	entries [][]byte // the entry at index i is entries[i-1]
	now     int64
	log     bytes.Buffer

	routed    []*device.Message
	heard     []*device.Message
	listens   map[filterKey]bool
	mappings  map[string]string
	level     byte   // of the entries
	forbidden string // a subject or a pattern
	user      string // of the next connections
	clients   []*client

	isLeaderless bool
}

const rigPacketBytes = 1 << 20

func newRig(t testing.TB) *rig { return newRigAt(t, protocol.MaxLevel) }

func newRigAt(t testing.TB, level byte) *rig {
	r := &rig{t: t, level: level, machine: machine.New(machine.Options{}), now: 1_700_000_000e9, listens: map[filterKey]bool{}}
	r.broker = New(Options{
		Machine: r.machine, Node: r, Queue: &r.queue, Router: r, Logger: slog.New(slog.NewTextHandler(&r.log, nil)), Host: 1,
		Limits: func() mqttlog.Limits {
			return Settings{}.SharedLimitsOf(nil, Sizes{Store: 1 << 30, Allowed: 1 << 30, Memory: 1 << 30})
		},
		Incomplete: func(*machine.Stream) bool { return false },
	})
	r.commit(func(*machine.Batch) {})
	r.broker.Lead()
	return r
}

func (r *rig) Now() int64          { return r.now }
func (r *rig) Linked() []string    { return nil }
func (r *rig) SpreadApplied()      {}
func (r *rig) CountDeliveries(int) {}
func (r *rig) Inbox() string       { return "_INBOX.rig." }

func (r *rig) Leader() string {
	if r.isLeaderless {
		return ""
	}
	return "n1"
}

func (r *rig) Propose(data []byte) (uint64, error) {
	data[0] = r.level
	r.entries = append(r.entries, data)
	return uint64(len(r.entries)), nil
}

func (r *rig) Read(dst []byte, at machine.Location) ([]byte, error) {
	return append(dst, r.entries[at.Index-1][at.Offset:at.Offset+at.Size]...), nil
}

func (r *rig) Forward(messages []frontend.Message) int {
	if r.isLeaderless {
		return 0
	}
	for i := range messages {
		r.broker.Handle(&messages[i])
	}
	return len(messages)
}

func (r *rig) Listen(pattern, group string, listens bool) {
	key := filterKey{pattern, group}
	if r.listens[key] == listens {
		r.t.Fatalf("the interest in %v is %t already", key, listens)
	}
	if listens {
		r.listens[key] = true
	} else {
		delete(r.listens, key)
	}
}

func (r *rig) Route(m *device.Message) {
	r.routed = append(r.routed, m)
	if !m.Logged {
		r.heard = append(r.heard, m)
	}
}

// The rig's NATS server routes at once, has no clients of its own, and is linked to no other cluster.
func (r *rig) Flush() bool             { return false }
func (r *rig) GuardDevices()           {}
func (r *rig) Borders() device.Borders { return device.Borders{} }
func (r *rig) ListenToPeers(bool)      {}
func (r *rig) HasPeers() bool          { return false }

func (r *rig) RetainAtPeers(m *device.Message, _ byte) {
	r.t.Fatalf("%s is sent to peers, but none listens", m.Subject)
}

func (r *rig) HasSubscriber(subject string) bool {
	for key := range r.listens {
		if topictree.Matches(key.pattern, subject) {
			return true
		}
	}
	return false
}

// commit applies the commands of another front end.
func (r *rig) commit(add func(*machine.Batch)) {
	var batch machine.Batch
	batch.Reset(r.now)
	add(&batch)
	_, _ = r.Propose(batch.Bytes())
	r.settle()
}

func (r *rig) createStream(config server.StreamConfig) *machine.Stream {
	config.Storage = server.FileStorage
	config.Replicas = 1
	config.MaxConsumers, config.MaxMsgs, config.MaxBytes, config.MaxMsgsPer = -1, -1, -1, -1
	r.commit(func(b *machine.Batch) { b.CreateStream(&config) })
	return r.broker.account.Stream(config.Name)
}

// settle runs the member's loop until only deferred work is left.
func (r *rig) settle() {
	for idle, rounds := 0, 0; idle < 2; idle++ {
		rounds++
		if rounds > 100_000 {
			r.t.Fatal("the broker does not come to rest")
		}
		r.now += int64(time.Millisecond)
		for _, m := range r.heard {
			r.broker.Take(&device.Input{Kind: device.Heard, Message: m})
		}
		r.heard = nil
		r.broker.Pump()
		r.broker.Flush()
		for index := r.machine.Applied() + 1; index <= uint64(len(r.entries)); index++ {
			if err := r.machine.Apply(index, r.entries[index-1], &r.results); err != nil {
				r.t.Fatal(err)
			}
			r.broker.Applied(index, &r.results)
			r.broker.Observe(&r.results)
			idle = -1
		}
		isWaiting := func(c *client) bool { return !c.closed && c.unreleased > 0 }
		if r.broker.host.hasWork() || len(r.heard) > 0 || (rounds < 20 && slices.ContainsFunc(r.clients, isWaiting)) {
			idle = -1
		}
	}
}

// pass lets time go by in ticks.
func (r *rig) pass(d time.Duration) {
	for range d / frontend.TickInterval {
		next := r.now + int64(frontend.TickInterval)
		r.broker.Tick(r.now)
		r.settle()
		r.now = max(r.now, next)
	}
}

// routedSubjects returns and forgets the subjects of the messages that NATS has got.
func (r *rig) routedSubjects() string {
	var all []string
	for _, m := range r.routed {
		all = append(all, m.Subject)
	}
	r.routed = nil
	return strings.Join(all, " ")
}

// client is a device and its Link.
type client struct {
	rig             *rig
	login           device.Login
	version         packet.Version
	maxPacketBytes  uint32
	received        []packet.Packet
	unreadable      string // a subject
	unreleased      int
	owedResponses   []string // their subjects
	full, closed    bool
	hasNoSpace      bool
	savedBytes      int64 // of device.ConnectionBytes
	isRouting       bool  // in the background
	isDisplaced     bool
	assignedID      string
	filterChanges   []string // +PATTERN or -PATTERN
	rateLimit       device.RateLimit
	largestAdmitted int          // bytes; 0 for no limit
	stalledPort     *stalledPort // may be nil
}

func (c *client) Login() *device.Login                { return &c.login }
func (c *client) MaySubscribe(pattern, _ string) bool { return pattern != c.rig.forbidden }
func (c *client) ExpectResponse(subject string)       { c.owedResponses = append(c.owedResponses, subject) }
func (c *client) Release(cost int)                    { c.unreleased -= cost }

func (c *client) MemoryBytes() int64          { return device.ConnectionBytes - c.savedBytes }
func (c *client) RateLimit() device.RateLimit { return c.rateLimit }
func (c *client) System() device.System       { return idleSystem{} }
func (c *client) AssignID(clientID string)    { c.assignedID = clientID }
func (c *client) Flush() bool                 { return c.isRouting }
func (c *client) Displace()                   { c.isDisplaced = true }

func (c *client) Subscribed(pattern, _ string) {
	c.filterChanges = append(c.filterChanges, "+"+pattern)
}
func (c *client) Unsubscribed(pattern, _ string) {
	c.filterChanges = append(c.filterChanges, "-"+pattern)
}

func (c *client) Admit(messageBytes int) bool {
	return c.largestAdmitted == 0 || messageBytes <= c.largestAdmitted
}

func (c *client) MayReceive(subject, _, _ string) bool {
	return subject != c.unreadable && subject != c.rig.forbidden
}

func (c *client) Resolve(subject string) (string, bool) {
	if mapped, exists := c.rig.mappings[subject]; exists {
		return mapped, true
	}
	return subject, subject != c.rig.forbidden
}

func (c *client) Route(m *device.Message, cost int) {
	c.rig.routed = append(c.rig.routed, m)
	c.Release(cost)
}

func (c *client) Close() {
	if c.closed {
		c.rig.t.Fatal("a link is closed twice")
	}
	c.closed = true
}

// Send checks what holds for every packet.
func (c *client) Send(packets []byte) bool {
	if c.stalledPort != nil {
		c.stalledPort.spareBytes -= len(packets)
	}
	for rest := slices.Clone(packets); len(rest) > 0; {
		var p packet.Packet
		size, _ := packet.Length(rest)
		switch err := packet.Decode(c.version, rest[:size], &p); {
		case err != nil:
			c.rig.t.Fatalf("the broker has sent % x: %v", rest[:size], err)
		case c.closed:
			c.rig.t.Fatalf("the broker has sent a %v to a closed link", p.Type)
		case c.maxPacketBytes > 0 && size > int(c.maxPacketBytes):
			c.rig.t.Fatalf("a %v has %d bytes, but the client takes only %d (MQTT-3.1.2-24)", p.Type, size, c.maxPacketBytes)
		case hasRefusableText(&p):
			c.rig.t.Fatalf("a client may refuse the text of this %v: %q", p.Type, rest[:size])
		}
		c.received = append(c.received, p)
		rest = rest[size:]
	}
	return c.full
}

// dial sends a CONNECT.
func (r *rig) dial(login packet.Login, properties *packet.Properties) *client {
	c := &client{rig: r, version: login.Version, login: device.Login{User: r.user, MaxPacketBytes: rigPacketBytes}}
	if properties != nil {
		c.maxPacketBytes = properties.MaximumPacketSize
	}
	r.clients = append(r.clients, c)
	c.send(packet.Packet{Type: packet.Connect, Login: &login, Properties: properties})
	return c
}

// connect connects a client of MQTT 5, which continues its session if it has one.
func (r *rig) connect(id string, properties *packet.Properties) *client {
	r.t.Helper()
	return r.connectAs(packet.Login{Version: packet.V5, ClientID: id}, properties)
}

func (r *rig) connectAs(login packet.Login, properties *packet.Properties) *client {
	r.t.Helper()
	c := r.dial(login, properties)
	if len(c.received) == 0 || c.received[0].Type != packet.ConnAck || c.received[0].Reason != packet.Success {
		r.t.Fatalf("%s is not connected: %s", login.ClientID, c.summary())
	}
	c.received = c.received[1:]
	return c
}

// send gives the broker packets in one read.
func (c *client) send(packets ...packet.Packet) {
	for _, p := range packets {
		c.pass(p)
	}
	c.rig.settle()
}

func (c *client) pass(p packet.Packet) {
	c.unreleased++
	c.rig.broker.Take(&device.Input{Kind: device.Received, Link: c, Packet: p, Cost: 1})
}

func (c *client) drop(why packet.Error) {
	c.rig.broker.Take(&device.Input{Kind: device.Ended, Link: c, Why: why})
	c.rig.settle()
}

func (c *client) drain() {
	c.full = false
	c.rig.broker.Take(&device.Input{Kind: device.Drained, Link: c})
	c.rig.settle()
}

// listen subscribes, and forgets the SUBACK.
func (c *client) listen(filter string, qos byte) *client {
	c.rig.t.Helper()
	c.send(subscribePacket(qos, filter))
	if len(c.received) == 0 || !slices.Equal(c.received[0].Reasons, []packet.Reason{packet.Reason(qos)}) {
		c.rig.t.Fatalf("%s is not granted: %s", filter, c.summary())
	}
	c.received = c.received[1:]
	return c
}

func subscribePacket(qos byte, filters ...string) packet.Packet {
	p := packet.Packet{Type: packet.Subscribe, ID: 1}
	for _, filter := range filters {
		p.Filters = append(p.Filters, packet.Filter{Filter: filter, QoS: qos})
	}
	return p
}

// publishPacket has the packet ID 1, unless its QoS is 0.
func publishPacket(topic, payload string, qos byte, properties *packet.Properties) packet.Packet {
	return packet.Packet{Type: packet.Publish, Topic: topic, Payload: []byte(payload), QoS: qos, ID: uint16(min(qos, 1)), Properties: properties}
}

func withRetain(p packet.Packet) packet.Packet {
	p.Retain = true
	return p
}

func withID(id uint16, p packet.Packet) packet.Packet {
	p.ID = id
	return p
}

func expiresAfter(seconds uint32) *packet.Properties {
	return &packet.Properties{SessionExpiry: &seconds}
}

// summary returns and forgets what the client has received. A message is TOPIC=PAYLOAD. A list of reason codes shows its last.
func (c *client) summary() string {
	var all []string
	for _, p := range c.received {
		text := p.Type.String()
		switch {
		case p.Type == packet.Publish:
			text = fmt.Sprintf("%s=%.40s", p.Topic, p.Payload)
		case len(p.Reasons) > 0:
			text += fmt.Sprintf(" 0x%02x", byte(p.Reasons[len(p.Reasons)-1]))
		case p.Reason != packet.Success:
			text += fmt.Sprintf(" 0x%02x", byte(p.Reason))
		}
		if p.Retain {
			text += " retained"
		}
		if p.Duplicate {
			text += " again"
		}
		if p.SessionPresent {
			text += " resumed"
		}
		all = append(all, text)
	}
	if c.closed {
		all = append(all, "closed")
	}
	c.received = nil
	return strings.Join(all, ", ")
}

func (c *client) expect(want string) {
	c.rig.t.Helper()
	expect(c.rig.t, "the client has received", c.summary(), want)
}

func expect[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s\n got  %v\n want %v", what, got, want)
	}
}
