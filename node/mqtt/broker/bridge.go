package broker

import (
	"log/slog"
	"math"

	"holdfast/internal/mqtt/bridge"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/mqtt/sparkplug"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/mqtt/internal/bridging"
)

// BridgeOptions are what the bridges need from their member. The zero value stands for no bridges.
type BridgeOptions struct {
	Settings []*bridge.Settings // of all accounts
	// LastRestore returns the log index of the last restore by hand, or 0.
	LastRestore func() uint64
	// IsAlone reports whether the cluster has one member.
	IsAlone    func() bool
	MaxPayload func() int
}

func (b *Broker) newBridges(settings []*bridge.Settings) *bridging.Bridges {
	return bridging.New(bridging.Options{
		Broker: bridgeHost{b}, Machine: b.Machine, Logger: b.Logger, Account: b.Account, Settings: settings, Seed: b.Host, Now: b.Node.Now,
		LastRestore: b.Bridges.LastRestore, IsAlone: b.Bridges.IsAlone, MaxPayload: b.Bridges.MaxPayload, RetainDelay: b.retainDelay,
	})
}

// SetBridges is bridging.Bridges.Reload.
func (b *Broker) SetBridges(all []*bridge.Settings) { b.bridges.Reload(all) }

// BridgeStatus is bridging.Bridges.Status.
func (b *Broker) BridgeStatus() (all []bridge.Status) { return b.bridges.Status() }

// Letters is bridging.Bridges.Letters.
func (b *Broker) Letters(s *machine.MQTTSession, after uint64) (letters []bridge.Letter, err error) {
	defer b.host.store.forget()
	return b.bridges.Letters(s, after)
}

// OrderBridge is like DeleteSession for a step of a bridge. After an error, nothing was ordered.
func (b *Broker) OrderBridge(name string, step mqttlog.BridgeStep, done func(error)) error {
	if err := b.bridges.Complete(name, &step); err != nil {
		return err
	}
	b.Gateways.Activate() // this member may have no device
	c := mqttlog.Command{Kind: mqttlog.Bridge, From: mqttlog.Connection{Host: b.Host}, ClientID: mqttlog.BridgeSession(name), Bridge: &step}
	c.Request = b.host.orders.add(done)
	b.host.outbox.add(&c, nil)
	return nil
}

// bridgeHost implements bridging.Broker.
type bridgeHost struct{ *Broker }

func (b bridgeHost) IsDecided(batch uint64) bool   { return b.batcher.Decided(batch) }
func (b bridgeHost) IsImporting() bool             { return b.needLeader().isImporting() }
func (b bridgeHost) Activate()                     { b.Gateways.Activate() }
func (b bridgeHost) Report(lost mqttlog.Reported)  { b.host.report(lost) }
func (b bridgeHost) Warn(text string, args ...any) { b.host.log(slog.LevelWarn, text, args...) }

func (b bridgeHost) Write(c *mqttlog.Command) (batch uint64) {
	l := b.needLeader()
	if c.Bridge == nil || c.Bridge.Action != mqttlog.DefineBridge {
		l.writeOwn(c)
		return b.batcher.OpenNumber()
	}
	// A definition may create the account's first session, and it subscribes.
	if !l.sharesQueues() {
		l.writeLimits()
	}
	l.writeOwn(c)
	l.subscribeIn = b.batcher.OpenNumber()
	return l.subscribeIn
}

func (b bridgeHost) WriteInOrder(clientID string, step mqttlog.BridgeStep) {
	b.host.outbox.add(&mqttlog.Command{Kind: mqttlog.Bridge, From: mqttlog.Connection{Host: b.Host}, ClientID: clientID, Bridge: &step}, nil)
}

func (b bridgeHost) Retain(m *device.Message, qos byte, replaced uint64) {
	flags := mqttlog.Retain | mqttlog.RetainedCopy | mqttlog.IfRetained
	b.host.outbox.add(&mqttlog.Command{Kind: mqttlog.Publish, Flags: flags, From: mqttlog.Connection{Host: b.Host}, QoS: qos, Sent: replaced}, m)
}

func (b bridgeHost) Read(stream machine.Incarnation, seq uint64) (*bridging.Message, bool) {
	m, isReadable := b.host.store.read(place{stream, seq})
	if m == nil {
		return nil, isReadable
	}
	return b.host.forBridge(m), true
}

// forBridge leaves the payload alone, so the death of a Sparkplug node keeps its time, however late it crosses.
func (h *host) forBridge(m *message) *bridging.Message {
	m.translate()
	out := &bridging.Message{Subject: m.subject, Topic: m.topic, Header: m.header, Payload: m.payload, Born: m.born}
	if m.properties != nil && m.topic != "" {
		out.Properties = new(*m.properties)
		out.Properties.MessageExpiry, out.IsExpired = m.timeLeft(h.Node.Now)
	}
	return out
}

func (b bridgeHost) OpenSession(clientID, address string, sender bridging.Sender) bridging.Session {
	link := b.newLink(address)
	link.sender = sender
	connect := packet.Packet{
		Type: packet.Connect, Login: &packet.Login{Version: packet.V5, ClientID: clientID},
		Properties: &packet.Properties{SessionExpiry: new(uint32(mqttlog.NeverExpires))},
	}
	b.host.connect(&device.Input{Kind: device.Received, Link: link, Packet: connect})
	return bridgeConn{b.host, b.host.byLink[link]}
}

func (b bridgeHost) OpenPublisher(clientID, address string, done func()) bridging.Publisher {
	link := b.newLink(address)
	link.stored = done
	c := b.host.addConnection(link, clientID, packet.V311) // a refusal ends a connection of that version
	c.state = open
	b.host.addPublisher(c)
	return bridgeConn{b.host, c}
}

func (b bridgeHost) newLink(address string) *bridgeLink {
	login := device.Login{Account: b.Account, Address: address, MaxPacketBytes: b.Bridges.MaxPayload(), MaxInFlight: bridging.FirstWindow}
	return &bridgeLink{host: b.host, login: login}
}

// bridgeLink is the device.Link of a bridge's connection. It has either a sender or stored.
// It has no socket, no user and no record in the NATS server, so most of its methods have nothing to do.
type bridgeLink struct {
	host   *host
	login  device.Login
	sender bridging.Sender
	stored func()
}

func (b *bridgeLink) Login() *device.Login                { return &b.login }
func (*bridgeLink) MemoryBytes() int64                    { return device.ConnectionBytes }
func (*bridgeLink) RateLimit() device.RateLimit           { return device.RateLimit{} }
func (*bridgeLink) System() device.System                 { return nil }
func (*bridgeLink) AssignID(string)                       {}
func (*bridgeLink) Subscribed(_, _ string)                {}
func (*bridgeLink) Unsubscribed(_, _ string)              {}
func (*bridgeLink) Resolve(subject string) (string, bool) { return subject, true }
func (*bridgeLink) MaySubscribe(_, _ string) bool         { return true }
func (*bridgeLink) MayReceive(_, _, _ string) bool        { return true }
func (*bridgeLink) Admit(int) bool                        { return true }
func (*bridgeLink) Space() int                            { return math.MaxInt }
func (*bridgeLink) Send([]byte) bool                      { return false }
func (*bridgeLink) ExpectResponse(string)                 {}
func (*bridgeLink) Flush() bool                           { return false }
func (*bridgeLink) Release(int)                           {}
func (*bridgeLink) Displace()                             {}
func (*bridgeLink) Close()                                {}

// Route passes a reading off as logged. Otherwise the Router would bring it back to this host, which has delivered it.
func (b *bridgeLink) Route(m *device.Message, _ int) {
	if !m.Logged {
		m = &device.Message{Subject: m.Subject, Header: m.Header, Payload: m.Payload, Logged: true}
	}
	b.host.Router.Route(m)
}

func (b *bridgeLink) sendLive(out *outgoing) {
	m := b.host.forBridge(out.message)
	b.sender.SendLive(m, out.Retain || sparkplug.IsCertificate(m.Topic))
}

// bridgeConn implements bridging.Session and bridging.Publisher.
type bridgeConn struct {
	host *host
	conn *conn
}

func (b bridgeConn) End(reason string)     { b.host.end(b.conn, packet.Error{Text: reason}, dropWill) }
func (b bridgeConn) HasEnded() bool        { return b.conn.state >= ending }
func (b bridgeConn) Reason() string        { return b.conn.farewell.Text }
func (b bridgeConn) IsHeld() bool          { return b.conn.holdsSession() }
func (b bridgeConn) Wake()                 { b.host.markDirty(b.conn) }
func (b bridgeConn) Sent() uint64          { return b.conn.outbound.sent }
func (b bridgeConn) SetSent(number uint64) { b.conn.outbound.sent = number }
func (b bridgeConn) AwaitRepair()          { b.conn.outbound.unreadable = true }
func (b bridgeConn) CountDelivery()        { b.host.deliveries++ }
func (b bridgeConn) Mute()                 { b.conn.pipeline.muted = true }

func (b bridgeConn) Acknowledge(number uint64, kind mqttlog.AckKind, isUrgent bool) {
	b.host.outbox.acknowledge(mqttlog.Ack{Connection: b.conn.id.Number, Delivery: number, Kind: kind}, isUrgent)
}

func (b bridgeConn) Header(p *packet.Packet, subject string) []byte {
	return b.host.withOrigin(headerOf(p.QoS, p.Retain, p.Properties), subject)
}

func (b bridgeConn) Publish(p *packet.Packet, m *device.Message, flags mqttlog.Flags) (isTaken bool) {
	return b.host.publishForBridge(b.conn, p, m, flags)
}

func (b bridgeConn) Skip() {
	b.host.publishes++
	b.host.push(b.conn, request{response: packet.PubAck, done: true})
}
