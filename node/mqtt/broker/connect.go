package broker

import (
	"cmp"
	"fmt"
	"math"
	"strconv"

	natsheader "holdfast/internal/header"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/natsmap"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
)

// greeting is the state of a connection before its CONNACK.
type greeting struct {
	early   []device.Input // a client need not wait for the CONNACK (MQTT 5, section 3.1.4)
	cost    int            // of the CONNECT
	command mqttlog.Command
	will    *packet.Will
	// expectedBytes is the most that its session's filters will take; see arrivals.go.
	expectedBytes int64
	inherited     []mqttlog.Subscription // see strangers.go
}

func (h *host) addConnection(link device.Link, clientID string, version packet.Version) *conn {
	if h.byLink == nil {
		h.byLink, h.byNumber, h.byID = map[device.Link]*conn{}, map[uint64]*conn{}, map[string]*conn{}
	}
	h.hasPeers = h.hasPeers || len(h.Node.Linked()) > 0
	h.numbered++
	c := &conn{link: link, id: mqttlog.Connection{Host: h.Host, Number: h.numbered}, clientID: clientID, version: version}
	if own, isBridge := link.(*bridgeLink); isBridge {
		c.line = own
	}
	c.since = h.Node.Now()
	c.pipeline.progressAt = h.ticks
	h.byLink[c.link] = c
	h.byNumber[c.id.Number] = c
	h.charge(c, link.MemoryBytes())
	return c
}

// charge sets the bytes that a connection takes of the memory budget, without its filters.
func (h *host) charge(c *conn, bytes int64) {
	h.admission.ChargeReaders(bytes - c.memory)
	h.connectionsMemory += bytes - c.memory
	c.memory = bytes
}

// assignedPrefix begins each client ID that this host assigns.
func (h *host) assignedPrefix() string { return fmt.Sprintf("auto-%016x-", h.Host) }

// connect begins a connection.
func (h *host) connect(in *device.Input) {
	login := in.Packet.Login
	c := h.addConnection(in.Link, login.ClientID, login.Version)
	c.terms = termsOf(&in.Packet, in.Link.Login())
	h.takeFileTerms(c)
	c.greeting = &greeting{cost: in.Cost}
	if c.clientID == "" { // MQTT-3.1.3-6
		c.clientID = h.assignedPrefix() + strconv.FormatUint(c.id.Number, 10)
		c.terms.isNamedByHost = true
		c.link.AssignID(c.clientID)
	}

	refusal := h.checkConnect(c)
	if refusal == nil {
		h.chooseSession(c, login.CleanStart)
	}
	command := c.connectCommand()
	// Even a connect without an expiry may continue a stored session.
	if c.splits() {
		command.Flags |= mqttlog.SplitsByIdentifier
	}
	if login.CleanStart {
		command.Flags |= mqttlog.Clean
	}
	if refusal == nil && login.Will != nil {
		command.Will, refusal = h.willOf(c, login.Will)
	}
	if refusal != nil {
		h.end(c, *refusal, dropWill)
		return
	}
	c.greeting.command, c.greeting.will = command, login.Will
	h.arrive(c)
}

// requestSession asks the leader for the session of a connection whose turn has come.
func (h *host) requestSession(c *conn) {
	command := &c.greeting.command
	c.pipeline.progressAt = h.ticks
	h.byID[c.clientID] = c
	h.sortedIDs.Add(c.clientID)
	h.system.mostClients = max(h.system.mostClients, len(h.byID))
	if h.hasOutage() {
		h.connectLocally(c, command, c.greeting.will)
		return
	}
	if command.Will != nil {
		c.birth.subject = command.Will.Subject
	}
	h.claimGatewayState(c)
	h.outbox.add(command, nil)
}

var takenOver = packet.Error{Reason: packet.SessionTakenOver, Text: "another connection has the same client ID"}

func termsOf(p *packet.Packet, login *device.Login) terms {
	properties := cmp.Or(p.Properties, &packet.Properties{})
	t := terms{
		isBridge: p.Login.Bridge, maxPacketBytes: properties.MaximumPacketSize,
		window:       uint16(min(cmp.Or(login.MaxInFlight, defaultWindow), math.MaxUint16)),
		wantsReasons: properties.RequestProblemInfo == nil || *properties.RequestProblemInfo,
	}
	t.receiveMaximum = min(cmp.Or(properties.ReceiveMaximum, math.MaxUint16), t.window)
	switch {
	case p.Login.Version < packet.V5 && !p.Login.CleanStart:
		t.expiry = mqttlog.NeverExpires
	case properties.SessionExpiry != nil:
		t.expiry = *properties.SessionExpiry
	}
	return t
}

func (c *conn) connectCommand() mqttlog.Command {
	return mqttlog.Command{
		Kind: mqttlog.Connect, From: c.id, ClientID: c.clientID, User: c.link.Login().User,
		Expiry: c.terms.expiry, Window: c.terms.window, SharedWindow: min(c.terms.receiveMaximum, sharedWindow),
	}
}

func (h *host) checkConnect(c *conn) *packet.Error {
	_, isReserved := mqttlog.BridgeName(c.clientID)
	switch {
	case len(c.clientID) > maxClientIDBytes:
		c.clientID = c.clientID[:maxClientIDBytes] // for the log
		return &packet.Error{Reason: packet.ClientIDNotValid, Text: fmt.Sprintf("the client ID is longer than %d bytes", maxClientIDBytes)}
	case !c.takes(c.connAck(false)):
		return &packet.Error{Reason: packet.PacketTooLarge, Text: "the CONNACK is larger than the client's maximum packet size"}
	case h.stopping:
		return &packet.Error{Reason: packet.ServerUnavailable, Text: "the node is stopping"}
	case isReserved && c.line == nil:
		return &packet.Error{Reason: packet.ClientIDNotValid, Text: "the client ID is reserved for a bridge"}
	case mqttlog.IsSeparate(c.clientID) && c.line == nil:
		return &packet.Error{Reason: packet.ClientIDNotValid, Text: "a client ID must not contain " + mqttlog.UserMark}
	}
	return nil
}

// willOf checks a will, and translates it. The permission counts now, because the login is gone when the will is due.
func (h *host) willOf(c *conn, will *packet.Will) (*mqttlog.Will, *packet.Error) {
	subject, err := natsmap.Subject(will.Topic)
	if err != nil {
		return nil, &packet.Error{Reason: packet.TopicNameInvalid, Text: "the topic of the will: " + err.Error(), Topic: will.Topic}
	}
	subject, allowed := h.permit(c, will.Topic, subject)
	switch {
	case !allowed && c.version == packet.V5 && c.link.Login().File == nil:
		return nil, &packet.Error{Reason: packet.NotAuthorized, Text: "the user may not publish the topic of the will"}
	case !allowed: // Mosquitto admits such a device, and so does the gateway of nats-server
		return nil, nil
	}
	w := &mqttlog.Will{Subject: subject, Payload: will.Payload, QoS: will.QoS, Retain: will.Retain && mayRetain(subject, will.Payload)}
	w.Header = h.withOrigin(headerOf(w.QoS, w.Retain, will.Properties), subject)
	if h.Machine.GuardsSenders() { // a stream may begin to record senders before the will is due
		w.Header = natsheader.WithToken(w.Header, c.sender().Token())
	}
	if len(w.Header)+len(w.Payload) > c.link.Login().MaxPacketBytes {
		return nil, &packet.Error{Reason: packet.PacketTooLarge, Text: "the will with its properties is larger than max_payload"}
	}
	if will.Properties != nil {
		w.Delay = will.Properties.WillDelay
	}
	return w, nil
}

// answeredConnect takes the response to a connect that is not in the log.
func (h *host) answeredConnect(c *conn, r *response) {
	switch r.failure {
	case noFailure:
		c.serial = r.serial
		if !c.terms.isNamedByHost {
			h.claims = append(h.claims, claim{c.clientID, c.serial})
		}
		// This member may have applied more than the leader had, and so a later connect of the same client ID.
		if h.registry().Session(c.clientID) != nil {
			h.end(c, takenOver, dropWill)
			return
		}
		h.accept(c, false)
	case refused:
		h.refuseSession(c, r.cause)
	case superseded:
		h.end(c, takenOver, dropWill)
	default:
		h.end(c, noLeader, dropWill)
	}
}

func (h *host) refuseSession(c *conn, cause mqttlog.Cause) {
	why := packet.Error{Reason: packet.QuotaExceeded, Text: "the memory budget has no space for another session"}
	if cause == mqttlog.NoSpace {
		why.Text = "the store has no space for the session or its will"
	}
	h.count(c, cause, "a session")
	h.end(c, why, dropWill)
}

// connected takes the session that the machine has given to a connection of this host. c is nil if it has closed meanwhile.
func (h *host) connected(c *conn, e *machine.MQTTEvent) {
	if c == nil || c.state >= ending {
		h.leaveOrphan(e)
		h.reportAccepted(e.From, e.Session.ClientID)
		return
	}
	c.session = e.Session
	c.logged = true
	if c.state != connecting {
		return
	}
	h.takeSubscriptions(c, e.Session)
	h.accept(c, e.Outcome == mqttlog.Resumed)
}

func (h *host) takeSubscriptions(c *conn, s *machine.MQTTSession) {
	c.durable = s.Durable
	h.moveFence(c)
	for _, sub := range s.Subscriptions {
		h.setSubscription(c, &sub.Subscription).confirmed = true
		if c.link.MaySubscribe(sub.Pattern, sub.Group) {
			continue
		}
		c.forbidden = append(c.forbidden, filterKey{sub.Pattern, sub.Group})
		filter := natsmap.Filter{Pattern: sub.Pattern, Group: sub.Group}.String()
		if sub.ForeignMaker() != "" {
			filter = "" // a user sees its refusals in the console
		}
		h.count(c, mqttlog.ForbiddenFilter, filter)
	}
}

func (c *conn) connAck(resumed bool) *packet.Packet {
	properties := packet.Properties{TopicAliasMaximum: maxTopicAliases, MaximumPacketSize: uint32(c.link.Login().MaxPacketBytes)}
	if c.link.Login().RejectsQoS2 {
		properties.MaximumQoS = new(byte(1)) // MQTT-3.2.2-9
	}
	if c.session != nil && c.session.Lifetime() < c.terms.expiry {
		properties.SessionExpiry = new(c.session.Lifetime()) // MQTT 5, section 3.2.2.3.2
	}
	if c.terms.isNamedByHost {
		properties.AssignedClientID = c.clientID // MQTT-3.2.2-16
	}
	c.announceFileTerms(&properties)
	return &packet.Packet{Type: packet.ConnAck, SessionPresent: resumed && c.version > packet.V31, Properties: &properties}
}

// accept sends the CONNACK, and takes the packets that have waited for it.
func (h *host) accept(c *conn, resumed bool) {
	h.send(c, c.connAck(resumed))
	greeting := c.greeting
	c.state = open
	c.greeting = nil
	c.link.Release(greeting.cost)
	h.beginOrder(c)
	isBarred := h.awaitWill(c)
	isLogged := c.logged
	h.inherit(c, greeting.inherited)
	if len(greeting.early) > 0 {
		h.deliver(c) // as if the client had waited
	}
	for i := range greeting.early {
		h.take(&greeting.early[i])
	}
	if isLogged && !isBarred { // the packets of a barred connection are not passed on yet
		h.reportAccepted(c.id, c.clientID)
	}
	h.takeTurns(c.clientID)
	h.finishArrival(greeting)
}
