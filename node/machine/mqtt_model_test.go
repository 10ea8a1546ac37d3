package machine

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/mqtt"
	"holdfast/protocol"
)

// mqttModel applies random commands. It follows the queues of the clients that share no subscription, and the retained messages.
// A twin is restored now and then, and must stay equal.
type mqttModel struct {
	*mqttWorld
	r      *rand.Rand
	limits mqttlog.Limits
	twin   *Machine
	saved  savedPairs

	clients  map[string]*modelClient
	retained map[string]modelMessage // by subject
	messages int
	// keepsMessages makes the backlogs long, because fewer commands end sessions and purge streams.
	keepsMessages bool
}

type modelClient struct {
	session    *MQTTSession
	filters    map[string]modelFilter // by pattern
	unreleased map[uint16]bool
	queue      []modelMessage
	losses     int
	denied     string // a pattern
}

type modelFilter struct {
	qos     byte
	noLocal bool
}

type modelMessage struct {
	anyQoS    bool // the subscriptions have changed while it was in a list
	payload   string
	qos       byte
	mortal    bool // it may expire
	replayed  bool
	keepsQoS0 bool
	// cursor is the pattern of the replay that has the message. Such a message is not in the queue yet.
	cursor string
}

var (
	modelSubjects = []string{"s.a", "s.b", "t.a", "t.b"}
	modelPatterns = []string{"s.a", "s.*", "*.b", ">", "t.>", "s.a.>"}
	modelIDs      = []string{"a", "b", "c", "sharer1", "sharer2", "sharer3"}
)

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func TestMQTTSessionsAgainstAModel(t *testing.T) {
	seeds := uint64(72)
	if testing.Short() {
		seeds = 7 // one for each upgrade
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 92))
			limits := mqttlog.Limits{
				Messages: oneOf[uint64](r, 9, 40, 1000), Bytes: oneOf[uint64](r, 900, 1<<20),
				SessionMessages: oneOf[uint64](r, 2, 8, 1000), SessionBytes: oneOf[uint64](r, 400, 1<<20),
			}
			m := &mqttModel{mqttWorld: openMQTT(newWorldAt(t, feature.MQTTBroker), limits), r: r, limits: limits, saved: savedPairs{}}
			m.clients = map[string]*modelClient{}
			m.retained = map[string]modelMessage{}
			m.twin = m.saved.restart(m.world)
			m.keepsMessages = seed%2 == 1
			// A run begins with release 0.8. It reaches shared queues and the newest level at these steps, or never.
			const never = -1
			upgrade := []struct{ shared, newest int }{{0, 0}, {never, never}, {150, 200}, {0, 0}, {0, 50}, {0, never}, {150, never}}[seed%7]
			for step := range 400 {
				if step == upgrade.shared {
					m.finalize()
				}
				if step == upgrade.newest {
					m.level = protocol.MaxLevel
					m.commit()
				}
				m.step()
			}
			m.checkMemoryReturns()
		})
	}
}

// finalize converts the queues, which must stay as they are.
func (m *mqttModel) finalize() {
	queued := m.registry().Queued()
	m.level = feature.SharedQueues
	m.limits.SessionBytes = m.limits.Bytes
	m.limits.SessionMessages = max(m.limits.SessionMessages, oneOf[uint64](m.r, 0, 32))
	m.limits.Memory = oneOf[uint64](m.r, 12_000, 1<<30, 1<<30)
	m.open(m.limits)
	m.commit()
	expect(m.t, "the queued messages after the conversion", m.registry().Queued(), queued)
}

func (c *modelClient) rights() mqttlog.Rights {
	if c.denied == "" {
		return ""
	}
	return mqttlog.Rights("").Deny(c.denied)
}

func (c *modelClient) mayRead(subject string) bool {
	return c.denied == "" || !matchesPattern(c.denied, subject)
}

func (m *mqttModel) restrict(s *MQTTSession) {
	client := m.modelOf(s)
	client.denied = oneOf(m.r, "", "s.a", "*.b")
	for _, sub := range s.Subscriptions {
		m.batch.MQTT(&mqttlog.Command{Kind: mqttlog.Restrict, ClientID: s.ClientID, Subscription: sub.Subscription, Rights: client.rights()})
	}
	m.commit()
}

func (m *mqttModel) step() {
	id := oneOf(m.r, modelIDs...)
	s := m.registry().Session(id)
	switch n := m.r.IntN(100); {
	case !m.registry().IsOpen():
		m.open(m.limits)
		m.commit()
	case n < 12 && m.keepsMessages && m.r.IntN(5) > 0:
		m.publishFromNATS()
	case n < 8:
		m.disturbStreams()
	case n < 12:
		m.endSomething(id)
	case n < 18 && s != nil && s.Will != nil:
		m.publish(mqttlog.Command{Flags: mqttlog.WithWill, From: s.Holder, ClientID: id}, nil)
	case n == 39 && s != nil && m.limits.AreShared():
		m.restrict(s)
	case n < 40:
		m.publish(mqttlog.Command{}, nil)
	case n < 46:
		m.publishFromNATS()
	case n < 50, s == nil || !s.Connected:
		m.connectClient(id)
	default:
		m.actAs(s)
	}
	m.compare()
	if m.r.IntN(10) == 0 {
		m.twin = m.saved.restart(m.world)
	}
}

// commit applies the batch to the machine and its twin.
func (m *mqttModel) commit() {
	m.apply()
	m.followInTwin()
}

func (m *mqttModel) followInTwin() {
	var results Results
	if err := m.twin.Apply(m.index, m.entries[m.index], &results); err != nil {
		m.t.Fatal(err)
	}
	expect(m.t, "the digest of the twin", m.twin.Digest(), m.machine.Digest())
	expect(m.t, "the summary of the twin", m.twin.Summary(), m.machine.Summary())
	expect(m.t, "the events of the twin", len(results.MQTT), len(m.results.MQTT))
}

func (m *mqttModel) connectClient(id string) {
	c := mqttlog.Command{ClientID: id, Expiry: oneOf[uint32](m.r, 0, 3, mqttlog.NeverExpires, mqttlog.NeverExpires), Window: oneOf[uint16](m.r, 1, 4), SharedWindow: 2}
	c.Flags = oneOf(m.r, 0, 0, 0, 0, mqttlog.Clean)
	if strings.HasPrefix(id, "sharer") { // the model does not follow what other users remove
		c.User = oneOf(m.r, "", "ann", "bob")
	}
	if m.keepsMessages {
		c.Flags = 0
		c.Expiry = mqttlog.NeverExpires
	}
	isClean := c.Has(mqttlog.Clean)
	if id == "sharer1" || (id == "sharer2" && m.index%2 == 0) { // nor does it follow copies
		c.Flags |= mqttlog.SplitsByIdentifier
	}
	if m.r.IntN(2) == 0 {
		c.Will = &mqttlog.Will{Subject: "t.a", Payload: []byte("gone")}
	}
	old := m.registry().Session(id)
	mustResume := old != nil && old.Expiry == mqttlog.NeverExpires && !isClean
	m.connect(c)
	m.commit()
	s := m.registry().Session(id)
	if (mustResume && s != old) || (isClean && s == old) {
		m.t.Fatalf("the connect %+v has resumed: %v", c, s == old)
	}
	if s != old && s.Durable && !strings.HasPrefix(id, "sharer") {
		m.clients[id] = &modelClient{session: s, filters: map[string]modelFilter{}, unreleased: map[uint16]bool{}}
	}
}

// modelOf returns the model of a session, or one that nobody compares.
func (m *mqttModel) modelOf(s *MQTTSession) *modelClient {
	if c := m.clients[s.ClientID]; c != nil {
		return c
	}
	return &modelClient{filters: map[string]modelFilter{}, unreleased: map[uint16]bool{}}
}

func (m *mqttModel) actAs(s *MQTTSession) {
	client := m.modelOf(s)
	c := mqttlog.Command{From: s.Holder, PacketID: uint16(m.r.IntN(3)), Expiry: oneOf(m.r, s.Expiry, s.Expiry, s.Expiry, 0)}
	c.Subscription = mqttlog.Subscription{Pattern: oneOf(m.r, modelPatterns...), QoS: byte(m.r.IntN(3)), ID: uint32(m.r.IntN(2))}
	if strings.HasPrefix(s.ClientID, "sharer") {
		c.Subscription.Group = oneOf(m.r, "", "g", "g", "h")
	}
	switch n := m.r.IntN(20); {
	case n < 5:
		c.Kind = mqttlog.Subscribe
		c.Flags = oneOf(m.r, 0, mqttlog.Replay)
		c.Rights = client.rights()
		c.Subscription.NoLocal = m.r.IntN(4) == 0
		client.filters[c.Subscription.Pattern] = modelFilter{c.Subscription.QoS, c.Subscription.NoLocal}
		if c.Flags != 0 {
			m.replay(client, &c.Subscription)
		}
	case n < 7:
		c.Kind = mqttlog.Unsubscribe
		delete(client.filters, c.Subscription.Pattern)
		client.endReplay(c.Subscription.Pattern)
	case n < 9:
		c.Kind = mqttlog.Release
		delete(client.unreleased, c.PacketID)
	case n < 11:
		c.Kind = mqttlog.Detach
		c.Flags = oneOf(m.r, 0, mqttlog.WithWill)
		c.Sent = s.Resend + uint64(m.r.IntN(4))
	case n < 14:
		c.Flags = mqttlog.FromSession
		m.publish(c, m.clients[s.ClientID])
		return
	default:
		c.Kind = mqttlog.Acks
		c.Acks = m.ackOne(s, client)
	}
	if c.Kind == mqttlog.Subscribe || c.Kind == mqttlog.Unsubscribe {
		for i := range client.queue {
			client.queue[i].anyQoS = m.limits.AreShared() && !client.queue[i].replayed
		}
	}
	m.batch.MQTT(&c)
	m.commit()
}

func (m *mqttModel) ackOne(s *MQTTSession, client *modelClient) []mqttlog.Ack {
	window := s.Window(0)
	if len(window) == 0 {
		return nil
	}
	at := m.r.IntN(len(window))
	ack := mqttlog.Ack{Connection: s.Holder.Number, Delivery: window[at].Number, Kind: mqttlog.AckMissing}
	switch {
	case window[at].Released:
		ack.Kind = mqttlog.AckDone
	case client.session == nil && m.r.IntN(2) == 0: // the model follows no shared subscription
		ack.Kind = oneOf(m.r, mqttlog.AckDeclined, mqttlog.AckParked)
	case window[at].HasMessage():
		ack.Kind = oneOf(m.r, mqttlog.AckDone, mqttlog.AckReceived)
		if client.session != nil {
			place := len(slices.DeleteFunc(slices.Clone(window[:at]), func(d MQTTDelivery) bool { return !d.HasMessage() }))
			client.queue = slices.Delete(client.queue, place, place+1)
		}
	}
	return []mqttlog.Ack{ack}
}

func matchesPattern(pattern, subject string) bool {
	return pattern == subject+".>" || server.SubjectsCollide(pattern, subject)
}

func (c *modelClient) endReplay(pattern string) {
	c.queue = slices.DeleteFunc(c.queue, func(one modelMessage) bool { return one.cursor == pattern })
}

func (m *mqttModel) isRetained(payload string) bool {
	for subject, one := range m.retained {
		if one.payload == payload {
			return m.registry().RetainedOf(subject) != 0
		}
	}
	return false
}

func (m *mqttModel) replay(client *modelClient, sub *mqttlog.Subscription) {
	client.endReplay(sub.Pattern)
	var cursor string
	if m.machine.Level() >= feature.RetainedReplays {
		cursor = sub.Pattern
	}
	var matching []modelMessage
	for subject, one := range m.retained {
		if qos := min(one.qos, sub.QoS); qos > 0 && matchesPattern(sub.Pattern, subject) && client.mayRead(subject) {
			matching = append(matching, modelMessage{payload: one.payload, qos: qos, mortal: one.mortal, replayed: true, cursor: cursor})
		}
	}
	slices.SortFunc(matching, func(a, b modelMessage) int { return strings.Compare(a.payload, b.payload) })
	client.queue = append(client.queue, matching...)
}

func (m *mqttModel) offer(subject string, message modelMessage, from mqttlog.Connection) {
	for _, client := range m.clients {
		queued := message
		queued.qos = 0
		isKept := false
		for pattern, filter := range client.filters {
			isEcho := filter.noLocal && client.session.Holder == from
			if matchesPattern(pattern, subject) && client.mayRead(subject) && !isEcho {
				queued.qos = max(queued.qos, min(filter.qos, message.qos))
				isKept = message.keepsQoS0 && !client.session.Connected
			}
		}
		if queued.qos > 0 || isKept {
			client.queue = append(client.queue, queued)
		}
	}
}

func (m *mqttModel) nextPayload() string {
	m.messages++
	return fmt.Sprintf("%04d", m.messages)
}

// publish takes the model of the publisher, if there is one.
func (m *mqttModel) publish(c mqttlog.Command, client *modelClient) {
	subject, seconds := oneOf(m.r, modelSubjects...), oneOf[uint32](m.r, 0, 0, 0, 2)
	c.QoS = byte(m.r.IntN(3))
	c.Flags |= oneOf(m.r, 0, 0, mqttlog.Retain)
	message := modelMessage{payload: m.nextPayload(), qos: c.QoS, mortal: seconds > 0}
	if m.machine.Level() >= feature.QueuedQoS0 {
		c.Flags |= oneOf(m.r, 0, mqttlog.KeepsQoS0, mqttlog.KeepsQoS0, mqttlog.KeepsQoS0|mqttlog.LacksSpace)
		message.keepsQoS0 = c.Has(mqttlog.KeepsQoS0)
	}
	m.devicePublish(c, subject, message.payload, seconds)
	m.commit()
	outcome := m.results.MQTT[len(m.results.MQTT)-1].Outcome
	if client != nil && c.QoS == 2 {
		expect(m.t, "the publish is a duplicate", outcome == mqttlog.Duplicate, client.unreleased[c.PacketID])
		client.unreleased[c.PacketID] = outcome != mqttlog.Refused
	}
	if outcome != mqttlog.Done {
		return
	}
	m.offer(subject, message, c.From)
	if c.Has(mqttlog.Retain) {
		m.retained[subject] = message
	}
}

func (m *mqttModel) publishFromNATS() {
	s := m.machine.Account(m.account).Stream("S")
	if s == nil {
		m.batch.CreateStream(normalized("S", func(c *server.StreamConfig) {
			c.MaxMsgs = oneOf[int64](m.r, 3, 50)
			c.MaxAge = oneOf(m.r, 0, 3*time.Second)
			c.Discard = oneOf[server.DiscardPolicy](m.r, server.DiscardOld, server.DiscardOld, server.DiscardNew)
		}))
		m.commit()
		return
	}
	var subjects, payloads []string
	for i := range 1 + m.r.IntN(4) { // a later message of the entry may remove an earlier one
		subjects = append(subjects, oneOf(m.r, "s.a", "s.b"))
		payloads = append(payloads, m.nextPayload())
		m.batch.Publish(s.Incarnation(), []byte(subjects[i]), nil, []byte(payloads[i]))
	}
	m.commit()
	for i, subject := range subjects {
		if m.results.Slots[i].Err == nil {
			m.offer(subject, modelMessage{payload: payloads[i], qos: 2}, mqttlog.Connection{})
		}
	}
}

func (m *mqttModel) endSomething(id string) {
	m.batch.MQTT(oneOf(m.r,
		&mqttlog.Command{Kind: mqttlog.EndHost, From: mqttlog.Connection{Host: 1 + m.r.Uint64N(3)}},
		&mqttlog.Command{Kind: mqttlog.EndSession, Flags: mqttlog.Expired, ClientID: id},
		&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: id},
		&mqttlog.Command{Kind: mqttlog.Report, Counts: []mqttlog.Reported{{ClientID: id, Cause: mqttlog.Forbidden, Messages: 1}}},
	))
	m.commit()
}

// disturbStreams does what operators, time and compaction do.
func (m *mqttModel) disturbStreams() {
	var streams []*Stream
	for _, s := range m.machine.Streams() {
		if s.Account().Name() == m.account {
			streams = append(streams, s)
		}
	}
	s := oneOf(m.r, streams...)
	switch m.r.IntN(8) {
	case 0:
		m.batch.PurgeStream(s.Incarnation(), oneOf(m.r, server.JSApiStreamPurgeRequest{}, server.JSApiStreamPurgeRequest{Keep: 1}, server.JSApiStreamPurgeRequest{Subject: "*.a"}))
	case 1:
		m.batch.DeleteMessage(s.Incarnation(), s.LastSeq(), false)
	case 2:
		m.batch.DeleteStream(s.Incarnation())
	case 3:
		m.applyMove(m.move(func(*Moved) bool { return m.r.IntN(2) == 0 }))
		m.followInTwin()
	case 4:
		m.moveToAnotherAccount(streams)
	default:
		m.pass(time.Second)
	}
	m.commit()
	if s.ServesMQTT() || m.registry().RetainedStream == 0 {
		maps.DeleteFunc(m.retained, func(subject string, _ modelMessage) bool { return m.registry().RetainedOf(subject) == 0 })
	}
}

func (m *mqttModel) moveToAnotherAccount(streams []*Stream) {
	move := toApp(streams...)
	move.From = m.account
	move.To = oneOf(m.r, m.account+"A", m.account+"B")
	m.batch.SetAccount(move.To)
	if m.r.IntN(2) == 0 { // a device was quicker than the operator
		m.open(m.limits)
		m.connect(mqttlog.Command{ClientID: "early", Will: &mqttlog.Will{Subject: "t.a"}})
	}
	slot := m.batch.Reassign(move)
	m.commit()
	expectRefusal(m.t, "the move", m.results.Slots[slot].Err, 0)
	m.account = move.To
}

func (m *mqttModel) compare() {
	r := m.registry()
	for id, client := range m.clients {
		if s := r.Session(id); s != client.session || (!s.Connected && s.Expiry == 0) {
			delete(m.clients, id)
		} else {
			m.compareQueue(client)
		}
	}
	maps.DeleteFunc(m.retained, func(subject string, one modelMessage) bool { return one.mortal && r.RetainedOf(subject) == 0 })
	expect(m.t, "the number of retained messages", r.RetainedCount(), len(m.retained))
	for subject, one := range m.retained {
		expect(m.t, "the retained message", m.payloadAt(mqtt.Place{Stream: r.RetainedStream, Seq: r.RetainedOf(subject)}), one.payload)
	}
	m.checkQueueStream()
}

func (one modelMessage) hasTermsOf(queued queuedMessage) bool {
	if queued.cursor != "" && queued.cursor != one.cursor {
		return false
	}
	return queued.retain == one.replayed && (queued.isListed || queued.qos == one.qos || (one.anyQoS && queued.qos > 0))
}

// compareQueue: a queue has the messages of its subscriptions once and in order, and each missing one is counted.
func (m *mqttModel) compareQueue(client *modelClient) {
	s, left := client.session, deliveriesOf(client.session)
	expect(m.t, "the messages of "+s.ClientID, s.Messages(), uint64(len(left)))
	inWindow := slices.DeleteFunc(slices.Clone(s.Window(0)), func(d MQTTDelivery) bool { return !d.HasMessage() })
	replayed, bound := m.replayedTo(s)
	expect(m.t, "those behind the window", s.Waiting(), uint64(len(left)-len(inWindow))+bound)
	var bytes uint64
	for _, one := range left {
		bytes += m.queuedBytesAt(one.at)
	}
	expect(m.t, "their bytes", s.Bytes(), bytes)
	missing, mustCount := 0, 0
	left = append(left, replayed...)
	slices.SortStableFunc(left, func(a, b queuedMessage) int { return cmp.Compare(a.order, b.order) })
	var kept []modelMessage
	for _, one := range client.queue {
		switch {
		case len(left) > 0 && m.payloadAt(left[0].at) == one.payload && one.hasTermsOf(left[0]):
			one.cursor = left[0].cursor
			kept = append(kept, one)
			left = left[1:]
		case one.cursor != "" && !m.isRetained(one.payload):
		case one.mortal:
			missing++
		default:
			missing++
			mustCount++
		}
	}
	client.queue = kept
	expect(m.t, "messages that do not belong into the queue of "+s.ClientID, len(left), 0)
	losses := 0
	for _, loss := range s.Losses() {
		losses += int(loss.Messages)
	}
	for _, d := range s.Window(0) {
		if peek(&d, "lostBy").Uint() != 0 { // it is counted when the connection misses it
			losses++
		}
	}
	if counted := losses - client.losses; counted < mustCount || counted > missing {
		m.t.Fatalf("entry %d: %s lacks %d messages, of which %d are lost, and counts %d", m.index, s.ClientID, missing, mustCount, counted)
	}
	client.losses = losses
	limit := m.limits.SessionMessages
	if m.machine.Level() >= feature.RetainedReplays { // a full queue must not stop a replay
		limit++
	}
	if s.Messages() > limit || (s.Connected && len(s.Window(0)) == 0 && s.Messages()+bound > 0) {
		m.t.Fatalf("entry %d: %s has %d messages, and %d in its window", m.index, s.ClientID, s.Messages(), len(s.Window(0)))
	}
}

// checkQueueStream: the stream holds exactly the messages that queues refer to, within the totals.
func (m *mqttModel) checkQueueStream() {
	r := m.registry()
	var all []queuedMessage
	for _, s := range r.Sessions() {
		all = append(all, deliveriesOf(s)...)
	}
	for _, g := range r.Groups() {
		all = append(all, deliveriesOf(g)...)
	}
	expect(m.t, "the queued messages", r.Queued(), uint64(len(all)))
	held := map[uint64]bool{}
	for _, d := range all {
		m.payloadAt(d.at)
		if d.at.Stream == r.QueueStream {
			held[d.at.Seq] = true
		}
	}
	if s := m.machine.StreamOf(r.QueueStream); s != nil {
		expect(m.t, "the messages of the queue stream", s.State().Msgs, uint64(len(held)))
		areFew := m.limits.AreShared() || r.Queued() <= m.limits.Messages
		expect(m.t, "the totals are kept", areFew && s.State().Bytes <= m.limits.Bytes, true)
	}
}

func (m *mqttModel) checkMemoryReturns() {
	for _, id := range modelIDs {
		m.batch.MQTT(&mqttlog.Command{Kind: mqttlog.EndSession, ClientID: id})
	}
	for _, s := range m.machine.Streams() {
		m.batch.DeleteStream(s.Incarnation())
	}
	m.commit()
	for _, one := range []*Machine{m.machine, m.twin} {
		expect(m.t, "the memory without sessions and streams", one.Memory()-one.memory.entries, 0)
	}
}
