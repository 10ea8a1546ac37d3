package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

// listenAs subscribes with an identifier, unless that is 0.
func (c *client) listenAs(id uint32, f packet.Filter) *client {
	p := packet.Packet{Type: packet.Subscribe, ID: 1, Filters: []packet.Filter{f}}
	if id != 0 {
		p.Properties = &packet.Properties{SubscriptionIDs: []uint32{id}}
	}
	c.send(p)
	c.expect(fmt.Sprintf("SUBACK 0x%02x", f.QoS))
	return c
}

func (c *client) listenTwice(qos byte) *client {
	return c.listenAs(1, packet.Filter{Filter: "level/#", QoS: qos}).listenAs(2, packet.Filter{Filter: "level/1", QoS: qos})
}

func identifiersOf(p *packet.Packet) []uint32 {
	if p.Properties == nil {
		return nil
	}
	return p.Properties.SubscriptionIDs
}

// identifiers returns and forgets the payload and the identifiers of each message.
func (c *client) identifiers() string {
	var all []string
	for _, p := range c.received {
		all = append(all, fmt.Sprintf("%s%v", p.Payload, slices.Sorted(slices.Values(identifiersOf(&p)))))
	}
	c.received = nil
	slices.Sort(all)
	return strings.Join(all, " ")
}

// flows is a client that follows MQTT, and hands each message to the flow of its identifier.
type flows struct {
	*client
	filters map[packet.Filter]uint32 // with their identifiers
	holding packet.IDSet
	got     map[uint32][]string
	want    map[uint32][]string
}

func (f *flows) dial(r *rig, expiry uint32, random *rand.Rand) {
	f.client = &client{rig: r, version: packet.V5}
	f.login.MaxPacketBytes = rigPacketBytes
	f.login.MaxInFlight = 1 + random.IntN(4)
	r.clients = append(r.clients, f.client)
	login := &packet.Login{Version: packet.V5, ClientID: "flows"}
	f.send(packet.Packet{Type: packet.Connect, Login: login, Properties: withWindow(uint16(1+random.IntN(3)), expiry)})
	f.received = f.received[1:]
}

// expectMessage is the model: each identifier gets one copy, with the terms of its own subscriptions.
func (f *flows) expectMessage(p *packet.Packet, isOwn bool) {
	qos, retain := map[uint32]byte{}, map[uint32]bool{}
	for filter, id := range f.filters {
		pattern := strings.NewReplacer("/", ".", "+", "*", "#", ">").Replace(filter.Filter)
		if server.SubjectMatchesFilter(strings.ReplaceAll(p.Topic, "/", "."), pattern) && !(isOwn && filter.NoLocal) {
			qos[id] = max(qos[id], min(p.QoS, filter.QoS))
			retain[id] = retain[id] || (p.Retain && filter.RetainAsPublished)
		}
	}
	for id := range qos {
		f.want[id] = append(f.want[id], fmt.Sprintf("%s=%s qos=%d retain=%t", p.Topic, p.Payload, qos[id], retain[id]))
	}
}

// read takes the packets that have arrived. Unless it responds, its responses are lost with the connection.
func (f *flows) read(responds bool) {
	packets := f.received
	f.received = nil
	for _, p := range packets {
		response := packet.Packet{ID: p.ID}
		switch p.Type {
		case packet.PubRel:
			f.holding.Remove(p.ID)
			response.Type = packet.PubComp
		case packet.Publish:
			f.take(&p)
			response.Type = [...]packet.Type{1: packet.PubAck, 2: packet.PubRec}[p.QoS]
		}
		if responds && response.Type != 0 {
			f.send(response)
		}
	}
}

func (f *flows) take(p *packet.Packet) {
	ids := append(identifiersOf(p), 0)
	expect(f.rig.t, "a message has several identifiers", len(ids) > 2, false)
	text := fmt.Sprintf("%s=%s qos=%d retain=%t", p.Topic, p.Payload, p.QoS, p.Retain)
	isRepeated := (p.QoS == 2 && !f.holding.Add(p.ID)) || (p.QoS == 1 && p.Duplicate && slices.Contains(f.got[ids[0]], text))
	if !isRepeated {
		f.got[ids[0]] = append(f.got[ids[0]], text)
	}
}

func TestEachIdentifierGetsEachMessageOnceAndInOrder(t *testing.T) {
	for seed := range uint64(150) {
		r, random := newRig(t), rand.New(rand.NewPCG(seed, 0))
		expiry := []uint32{0, 600, 600}[seed%3]
		f := &flows{filters: map[packet.Filter]uint32{}, got: map[uint32][]string{}, want: map[uint32][]string{}}
		f.dial(r, expiry, random)
		for _, text := range []string{"#", "a/#", "a/+", "+/1", "a/1", "b/1"} {
			filter := packet.Filter{Filter: text, QoS: byte(random.IntN(3)), NoLocal: random.IntN(4) == 0, RetainAsPublished: random.IntN(2) == 0}
			if id := uint32(random.IntN(4)); random.IntN(3) > 0 {
				f.filters[filter] = id
				f.listenAs(id, filter)
			}
		}
		// The end of a connection may lose QoS 0, so only the runs without one demand it.
		reconnects := seed%3 == 2
		publisher := r.connect("publisher", nil)
		for step := range 60 {
			p := publishPacket([]string{"a/1", "a/2", "b/1"}[random.IntN(3)], fmt.Sprint("p", step), byte(random.IntN(3)), nil)
			p.Retain = random.IntN(4) == 0
			switch n := random.IntN(10); {
			case n < 4:
				f.expectMessage(&p, false)
				publisher.send(p, packet.Packet{Type: packet.PubRel, ID: 1})
			case n < 5:
				p.Payload = fmt.Append(nil, "own", step)
				f.expectMessage(&p, true)
				f.send(p, packet.Packet{Type: packet.PubRel, ID: 1})
			case n < 7 && reconnects:
				f.received = f.received[:random.IntN(len(f.received)+1)]
				f.read(false)
				if random.IntN(2) == 0 { // otherwise it is a takeover
					f.drop(packet.Error{})
				}
				r.pass(time.Second)
				f.dial(r, expiry, random)
			default:
				f.read(true)
			}
		}
		for r.pass(time.Second); len(f.received) > 0; r.pass(time.Second / 2) {
			f.read(true)
		}
		for id := range uint32(4) {
			inOrder := func(all []string) string {
				all = slices.DeleteFunc(all, func(text string) bool { return reconnects && strings.Contains(text, "qos=0") })
				const key = len("a/1=p") // the topic and the publisher
				slices.SortStableFunc(all, func(a, b string) int { return strings.Compare(a[:key], b[:key]) })
				return strings.Join(all, ", ")
			}
			expect(t, fmt.Sprintf("with seed %d, identifier %d has got", seed, id), inOrder(f.got[id]), inOrder(f.want[id]))
		}
		expect(t, "the queued messages", r.broker.registry().Queued(), 0)
	}
}

func TestQoS0KeepsItsPlaceAmongTheCopiesOfABacklog(t *testing.T) {
	r := newRig(t)
	c, publisher := r.connectSlow("c").listenTwice(1), r.connect("p", nil)
	c.full = true
	var want, got []string
	for i, qos := range []byte{1, 1, 1, 1, 0, 1, 1} {
		publisher.send(publishPacket("level/1", strconv.Itoa(i), qos, nil))
		want = append(want, strconv.Itoa(i), strconv.Itoa(i))
	}
	expect(t, "the two copies in the window and the five messages behind it", c.rig.broker.registry().Queued(), 7)
	for c.drain(); len(c.received) > 0; c.received = c.received[1:] {
		got = append(got, string(c.received[0].Payload))
		if p := c.received[0]; p.QoS > 0 {
			c.send(packet.Packet{Type: packet.PubAck, ID: p.ID})
		}
	}
	expect(t, "the order", fmt.Sprint(got), fmt.Sprint(want))
}

func TestEachIdentifierGetsAPlainPublishThatItsStreamHasDisplaced(t *testing.T) {
	r := newRig(t)
	stream := r.createLastValues(-1, 0)
	c := r.connectSlow("c").listenTwice(1)
	for _, payload := range []string{"a", "b", "c"} {
		r.commit(func(b *machine.Batch) {
			b.MQTT(&mqttlog.Command{Kind: mqttlog.ReplyTo, Reply: "reply"})
			addPlainPublish(b, stream, "level.1", payload)
		})
	}
	for i := 0; i < len(c.received); i++ {
		p := c.received[i]
		expect(t, "the response topic", p.Properties.ResponseTopic, "reply")
		if p.QoS > 0 {
			c.send(packet.Packet{Type: packet.PubAck, ID: p.ID})
		}
	}
	expect(t, "the copies", c.identifiers(), "a[1] a[2] b[1] b[2] c[1] c[2]")
	expect(t, "the counted losses", r.lostMessages(), 0)
}

func TestAWaitingMessageKeepsTheCopyOfAnEndedSubscription(t *testing.T) {
	r := newRig(t)
	c, publisher := r.connectSlow("c").listenTwice(1), r.connect("p", nil)
	publisher.send(publishPacket("level/1", "a", 1, nil), publishPacket("level/1", "b", 1, nil))
	c.send(packet.Packet{Type: packet.Unsubscribe, ID: 1, Filters: []packet.Filter{{Filter: "level/#"}}})
	c.drop(packet.Error{})
	expect(t, "the copies", r.connect("c", expiresAfter(60)).identifiers(), "a[1] a[2] b[1] b[2]")
}

func TestAnAbsentSessionKeepsEachCopyOfQueuedQoS0(t *testing.T) {
	r := queueingQoS0(newRig(t))
	r.panel().listenTwice(0).drop(packet.Error{})
	r.connect("p", nil).send(publishPacket("level/1", "a", 0, nil))
	expect(t, "the copies", r.panel().identifiers(), "a[1] a[2]")
}

func TestTheCopiesOfAWaitingMessageTakeItsSpaceOnce(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", withWindow(1, 0)).listenTwice(1)
	publisher := r.connect("p", nil)
	payload := strings.Repeat("x", rigPacketBytes/2)
	messages := maxLiveBytes / len(payload) * 3 / 4
	for range messages {
		publisher.send(publishPacket("level/1", payload, 1, nil))
	}
	c.acknowledgeAll()
	expect(t, "the copies", len(c.received), 2*messages)
	expect(t, "the bytes that wait", r.broker.host.byID["c"].outbound.queueBytes, 0)
}

func TestAMergedBacklogIsSplitWithTheQoSOfEachIdentifier(t *testing.T) {
	r := newRig(t)
	c := r.connect("c", expiresAfter(60)).listenAs(1, packet.Filter{Filter: "level/#", QoS: 1}).listenAs(2, packet.Filter{Filter: "level/1"})
	c.drop(packet.Error{})
	c = r.connectAs(packet.Login{Version: packet.V311, ClientID: "c"}, nil) // its session merges, as every session could in 1.1
	c.full = true
	publisher := r.connect("p", nil)
	publisher.send(publishPacket("level/1", "sent", 1, nil))
	publisher.send(publishPacket("level/1", "unsent", 1, nil))
	c.drop(packet.Error{})
	var got []string
	for _, p := range r.connect("c", expiresAfter(60)).received {
		if string(p.Payload) == "unsent" {
			got = append(got, fmt.Sprint(identifiersOf(&p), " with QoS ", p.QoS))
		}
	}
	slices.Sort(got)
	expect(t, "the copies", strings.Join(got, ", "), "[1] with QoS 1, [2] with QoS 0")
}
