package mosquittoimport

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"holdfast/internal/mosquitto/database"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// importHost stands for the broker whose sessions are imported. The host of a member is odd.
const importHost = 2

// Plan has the commands that give an account the state of Mosquitto's database.
type Plan struct {
	options         database.ImportOptions
	nowSeconds      int64
	maxPayloadBytes int

	steps []importStep
	needs importNeeds

	sessions, subscriptions, retained, queued, expiredSessions, expiredMessages int
	longestQueue, retainedBytes, queuedBytes                                    uint64
}

// importStep is a command with what it adds to the memory.
type importStep struct {
	command     mqttlog.Command
	message     *frontend.Message // may be nil
	memoryBytes int
	broughtBy   string // the session of the bridge from whose far side the message has come, or ""
}

// markOrigin keeps a bridge from taking the far side's message for the site's own, which would replace a newer value there.
func (s *importStep) markOrigin(log uint32) {
	if m := s.message; s.broughtBy != "" {
		m.Header = natsmap.WithBridge(m.Header, mqttlog.BridgeMark(log, s.broughtBy), string(m.Subject))
	}
}

// cost returns the bytes of a step in the log and in RAM.
func (s *importStep) cost() (size int, memory int64) {
	size = len(s.command.Append(nil)) + frontend.CommandOverhead
	memory = int64(s.memoryBytes)
	if m := s.message; m != nil {
		size += max(sizeOfImported(m), frontend.CopiesSize(&s.command, m))
		memory += machine.MessageMemory(len(m.Subject), 0, 0)
	}
	return size, memory
}

// importNeeds are generous estimates in bytes, for a whole import and for the part that the limits of the queues count.
type importNeeds struct{ disk, memory, queueDisk, queueMemory int64 }

func needsOf(steps []importStep) (needs importNeeds) {
	for i := range steps {
		step := &steps[i]
		size, memory := step.cost()
		disk := frontend.DiskBytes(size, 0)
		needs.disk += disk
		needs.memory += memory
		switch c := &step.command; {
		case c.Kind == mqttlog.Subscribe: // its filter gets a list
			needs.queueMemory += memory
		case step.message != nil && (c.Kind == mqttlog.Convert || c.Has(mqttlog.QueueCopy)):
			needs.queueDisk += disk
			needs.queueMemory += memory
		}
	}
	return needs
}

// NewPlan reads no state, so it can run outside the loop. It leaves out what has expired at a Unix time.
func NewPlan(db *database.Database, options database.ImportOptions, nowSeconds int64, maxPayloadBytes int) (*Plan, error) {
	if !db.HasUsers {
		options.LoginPrefix = ""
	}
	p := &Plan{options: options, nowSeconds: nowSeconds, maxPayloadBytes: maxPayloadBytes}
	var sessions []database.Session
	for _, s := range db.Sessions {
		if present, isAlive := p.present(*s); isAlive {
			sessions = append(sessions, present)
			p.addSession(&present)
		}
	}
	err := p.addQueues(sessions)
	for i := range sessions {
		err = cmp.Or(err, p.addSubscriptions(&sessions[i], mqttlog.Connection{Host: importHost, Number: uint64(i + 1)}))
	}
	for _, m := range db.Retained {
		err = cmp.Or(err, p.addPublish(m, mqttlog.Retain|mqttlog.RetainedCopy))
	}
	// Mosquitto publishes a message with QoS 2 at its PUBREL, and this broker before its PUBREC.
	for _, s := range db.Sessions {
		for _, d := range s.Held {
			flags := mqttlog.QueueCopy
			if d.Message.Retain {
				flags |= mqttlog.Retain | mqttlog.RetainedCopy
			}
			err = cmp.Or(err, p.addPublish(d.Message, flags))
		}
	}
	p.needs = needsOf(p.steps)
	return p, err
}

// Summary describes the import for the operator.
func (p *Plan) Summary() string {
	text := fmt.Sprintf("retained messages: %d, sessions: %d, subscriptions: %d, queued messages: %d",
		p.retained, p.sessions, p.subscriptions, p.queued)
	if p.expiredSessions+p.expiredMessages > 0 {
		text += fmt.Sprintf("; expired and left out: sessions: %d, messages: %d", p.expiredSessions, p.expiredMessages)
	}
	return text
}

func (p *Plan) hasExpired(m *database.Message) bool {
	return m.ExpiresAt != 0 && m.ExpiresAt <= p.nowSeconds
}

// present returns what is left of a session by now, in the form that it gets here.
func (p *Plan) present(s database.Session) (_ database.Session, isAlive bool) {
	bridge, isBridge := p.options.Bridges[s.ClientID]
	if s.ExpirySeconds != mqttlog.NeverExpires && s.ExpiresAt != 0 {
		s.ExpirySeconds = uint32(min(max(s.ExpiresAt-p.nowSeconds, 0), int64(s.ExpirySeconds)))
	}
	if s.ExpirySeconds == 0 && !isBridge {
		p.expiredSessions++
		p.expiredMessages += len(s.Queue)
		return s, false
	}
	var queue []database.Delivery
	for _, d := range s.Queue {
		if !p.hasExpired(d.Message) {
			queue = append(queue, d)
			continue
		}
		p.expiredMessages++
		if d.QoS == 2 && d.PacketID != 0 { // the client may keep the ID until a PUBREL
			s.Released = append(slices.Clip(s.Released), d.PacketID)
		}
	}
	s.Queue = queue
	if isBridge {
		return asBridge(bridge, s), true
	}
	if p.options.LoginPrefix == "" {
		s.User = ""
	}
	s.User = p.options.LoginPrefix + s.User
	p.longestQueue = max(p.longestQueue, uint64(len(queue)))
	return s, true
}

// asBridge keeps no packet IDs, because a bridge sends its backlog with QoS 1 and IDs of its own.
func asBridge(name string, s database.Session) database.Session {
	for i := range s.Queue {
		s.Queue[i] = database.Delivery{Message: s.Queue[i].Message, QoS: 1, Retain: s.Queue[i].Retain}
	}
	bridge := database.Session{ClientID: mqttlog.BridgeSession(name), ExpirySeconds: mqttlog.NeverExpires, Queue: s.Queue}
	for _, sub := range s.Subscriptions {
		own := database.Subscription{Filter: sub.Filter, QoS: min(sub.QoS, 1), RetainAsPublished: true}
		bridge.Subscriptions = append(bridge.Subscriptions, own)
	}
	return bridge
}

func (p *Plan) add(c mqttlog.Command, memoryBytes int) {
	p.steps = append(p.steps, importStep{command: c, memoryBytes: memoryBytes})
}

func (p *Plan) addSession(s *database.Session) {
	p.sessions++
	adopt := &mqttlog.Step{Action: mqttlog.Adopt}
	for _, id := range s.Released {
		adopt.Numbers = append(adopt.Numbers, uint64(id))
	}
	p.add(mqttlog.Command{Kind: mqttlog.Convert, ClientID: s.ClientID, Step: adopt}, mqttlog.SessionMemory+len(s.ClientID))
	if name, isBridge := mqttlog.BridgeName(s.ClientID); isBridge && p.options.RemoteIDs[name] != "" {
		// The far side keeps commands under this ID. The topics follow when a leader has the bridge in its files.
		define := &mqttlog.BridgeStep{Action: mqttlog.DefineBridge, Definition: mqttlog.BridgeDefinition{RemoteID: p.options.RemoteIDs[name]}}
		p.add(mqttlog.Command{Kind: mqttlog.Bridge, ClientID: s.ClientID, Bridge: define}, 0)
	}
	for _, d := range s.Held {
		keep := &mqttlog.Step{Action: mqttlog.KeepID}
		p.add(mqttlog.Command{Kind: mqttlog.Convert, ClientID: s.ClientID, PacketID: d.PacketID, Step: keep}, 0)
	}
}

// addQueues stores a message once for all its sessions, and keeps the order of each queue. The numbers in a queue rise, except
// where a subscription has added an older retained message. The rest of that queue then waits for another pass over the numbers.
func (p *Plan) addQueues(sessions []database.Session) error {
	type turn struct {
		pass    int
		message *database.Message
	}
	targets := map[turn][]mqttlog.Target{}
	for _, s := range sessions {
		pass := 0
		for i, d := range s.Queue {
			if i > 0 && d.Message.Number <= s.Queue[i-1].Message.Number {
				pass++
			}
			at := turn{pass: pass, message: d.Message}
			targets[at] = append(targets[at], mqttlog.Target{
				ClientID: s.ClientID, QoS: d.QoS, Retain: d.Retain, SubscriptionID: d.SubscriptionID, PacketID: d.PacketID,
			})
		}
		p.queued += len(s.Queue)
	}
	inOrder := func(a, b turn) int {
		return cmp.Or(cmp.Compare(a.pass, b.pass), cmp.Compare(a.message.Number, b.message.Number))
	}
	for _, at := range slices.SortedFunc(maps.Keys(targets), inOrder) {
		m, err := p.translate(at.message)
		if err != nil {
			return err
		}
		p.queuedBytes += uint64(sizeOfImported(m))
		p.steps = append(p.steps, importStep{
			command: mqttlog.Command{Kind: mqttlog.Convert, Step: &mqttlog.Step{Action: mqttlog.Requeue, Targets: targets[at]}},
			message: m, memoryBytes: mqttlog.MessageMemory + len(targets[at])*mqttlog.DeliveryMemory,
		})
	}
	return nil
}

// addSubscriptions plays a connection that takes no message. The leader then logs the rights of its user, so that
// forbidden messages do not push the imported ones out of the queue.
func (p *Plan) addSubscriptions(s *database.Session, from mqttlog.Connection) error {
	p.add(mqttlog.Command{Kind: mqttlog.Connect, From: from, ClientID: s.ClientID, User: s.User, Expiry: s.ExpirySeconds}, 0)
	for _, sub := range s.Subscriptions {
		filter, err := natsmap.ParseFilter(sub.Filter)
		if err != nil {
			return fmt.Errorf("the subscription of %q to %.200q: %w; end it in Mosquitto", s.ClientID, sub.Filter, err)
		}
		options := mqttlog.Subscription{
			Pattern: filter.Pattern, Group: filter.Group, ID: sub.ID, QoS: sub.QoS,
			NoLocal: sub.NoLocal && filter.Group == "", RetainAsPublished: sub.RetainAsPublished,
		}
		p.add(mqttlog.Command{Kind: mqttlog.Subscribe, From: from, Subscription: options}, mqttlog.SubscriptionMemory+2*len(filter.Pattern))
		p.subscriptions++
	}
	p.add(mqttlog.Command{Kind: mqttlog.Detach, From: from, Expiry: s.ExpirySeconds}, 0)
	return nil
}

func (p *Plan) addPublish(original *database.Message, flags mqttlog.Flags) error {
	if p.hasExpired(original) {
		p.expiredMessages++
		return nil
	}
	m, err := p.translate(original)
	if err != nil {
		return err
	}
	c := mqttlog.Command{Kind: mqttlog.Publish, Flags: flags, QoS: original.QoS}
	step := importStep{command: c, message: m, memoryBytes: mqttlog.RetainedMemory}
	if name := p.options.BridgeOf(original.Publisher); name != "" {
		step.broughtBy = mqttlog.BridgeSession(name)
		step.markOrigin(0) // for the size; only the importer knows the log
	}
	if c.Has(mqttlog.QueueCopy) {
		p.queued++
	} else {
		p.retained++
		p.retainedBytes += uint64(sizeOfImported(m))
	}
	p.steps = append(p.steps, step)
	return nil
}

func (p *Plan) translate(m *database.Message) (*frontend.Message, error) {
	subject, err := natsmap.Subject(m.Topic)
	if err != nil {
		return nil, fmt.Errorf("the message on %.200q: %w; remove it in Mosquitto", m.Topic, err)
	}
	if len(m.Payload) > p.maxPayloadBytes {
		return nil, fmt.Errorf("a message on %q has %d bytes, and the limit is %d; "+
			"remove it in Mosquitto, or raise max_payload in nats.include and restart",
			m.Topic, len(m.Payload), p.maxPayloadBytes)
	}
	properties := m.Properties
	if m.ExpiresAt != 0 {
		properties = new(*cmp.Or(properties, &packet.Properties{}))
		properties.MessageExpiry = new(uint32(min(m.ExpiresAt-p.nowSeconds, math.MaxUint32)))
	}
	header := natsmap.AppendHeader(nil, m.QoS, properties)
	if m.Retain {
		header = natsmap.MarkRetained(header)
	}
	return &frontend.Message{Subject: []byte(subject), Header: header, Payload: m.Payload}, nil
}

func sizeOfImported(m *frontend.Message) int { return len(m.Subject) + len(m.Header) + len(m.Payload) }

// checkLimits finds most imports that would not fit, before anything is written.
func (p *Plan) checkLimits(limits mqttlog.Limits) error {
	topics, maxBytes := mqttlog.MaxRetained(limits)
	switch bytes := max(p.queuedBytes, p.retainedBytes); {
	case p.longestQueue > limits.SessionMessages:
		return fmt.Errorf("a session has %d queued messages, and the limit is %d; raise max_queued_messages in [mqtt]",
			p.longestQueue, limits.SessionMessages)
	case bytes > maxBytes:
		return fmt.Errorf("the queued or retained messages have %d bytes, and the limit is %d; "+
			"raise max_queued_mb in [mqtt], which can have half of the store", bytes, maxBytes)
	case p.queuedBytes > limits.Bytes:
		return fmt.Errorf("the queued messages have %d bytes, and the memory budget lets a RAM disk take %d; give the node more memory",
			p.queuedBytes, limits.Bytes)
	case uint64(p.retained) > topics:
		return fmt.Errorf("there are %d retained messages, and the limit is %d; "+
			"raise max_queued_messages in [mqtt], or give the node more memory", p.retained, topics)
	}
	return nil
}

// CheckUnused refuses an account that has MQTT data, unless the plan replaces that. r may be nil.
func (p *Plan) CheckUnused(r *machine.MQTTRegistry) error {
	if r == nil || r.SessionCount()+r.RetainedCount() == 0 || p.options.Replace {
		return nil
	}
	return fmt.Errorf("the target has MQTT data already (sessions: %d, retained messages: %d), from devices or an earlier import; "+
		"to delete that for good and import Mosquitto's, add --replace", r.SessionCount(), r.RetainedCount())
}
