package broker

import (
	"log/slog"
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/node/machine"
)

const (
	// leaderTimeout is how long a member without a leader keeps its connections. See outage.go for what follows.
	// It is below hostTimeout, so that no will is published for a device that is still connected here.
	leaderTimeout = 7 * ticksPerSecond
	// requestTimeout ends a connection whose oldest request has got no outcome.
	requestTimeout = 30 * ticksPerSecond
	// detachPause is the time between two attempts to report the end of a connection.
	detachPause = 2 * ticksPerSecond
)

var noLeader = packet.Error{Reason: packet.ServerUnavailable, Text: "the node cannot reach a leader"}

// leaving has the commands that report the ends of connections, by their number, until this member has applied them.
// Without such a command, the session would look connected for as long as this host lives.
type leaving map[uint64]*departure

type departure struct {
	command mqttlog.Command
	sentAt  uint64
}

func (h *host) disconnect(c *conn, p *packet.Packet) {
	if p.Properties != nil && p.Properties.SessionExpiry != nil {
		if c.terms.expiry == 0 && *p.Properties.SessionExpiry != 0 { // MQTT 5, section 3.14.2.2.2
			h.violate(c, packet.ProtocolError, "a DISCONNECT sets a session expiry, but the CONNECT had none")
			return
		}
		c.terms.expiry = *p.Properties.SessionExpiry
	}
	fate := publishWill
	if p.Reason == packet.Success { // MQTT-3.14.4-3
		fate = dropWill
		h.linger(c)
	}
	h.end(c, packet.Error{Text: "the client has disconnected"}, fate)
}

// willFate says what becomes of the will of an ending connection.
type willFate bool

const (
	publishWill willFate = true
	dropWill    willFate = false
)

// violate ends a connection that has broken a rule or a limit.
func (h *host) violate(c *conn, reason packet.Reason, text string) {
	h.end(c, packet.Error{Reason: reason, Text: text}, publishWill)
}

// end takes no more packets from a connection, and sends it no more messages unless it lingers. It closes when its requests have their
// outcomes, because the committed messages still have to be routed in its name.
func (h *host) end(c *conn, why packet.Error, fate willFate) {
	if c.state >= ending {
		return
	}
	c.state = ending
	if why.Reason == packet.SessionTakenOver {
		c.link.Displace()
	}
	if c.greeting != nil && !c.pipeline.muted {
		if refusesLogin(why.Reason) {
			h.send(c, &packet.Packet{Type: packet.ConnAck, Reason: why.Reason})
		}
		c.pipeline.muted = true
	}
	c.farewell = &why
	if h.byID[c.clientID] == c {
		delete(h.byID, c.clientID)
		h.sortedIDs.Remove(c.clientID)
	}
	if c.lingering == notLingering {
		h.stopDeliveries(c)
	}
	if h.isDeleted(c.link.Login().User) { // the leader may not have reloaded yet
		fate = dropWill
	}
	if c.local != nil && fate == publishWill {
		h.publishLocalWill(c)
	}
	if c.logged && c.hasWill() && fate == publishWill { // the will must follow the messages that still wait for their routing
		h.unreported[c.clientID] = c
	} else {
		h.detach(c, fate)
	}
	h.markDirty(c)
	if c.line != nil { // a bridge has its own log lines and its own status
		return
	}
	h.noteEnding(c)
	h.logEnd(c)
	if blamesPacket(why.Reason) {
		h.reports.add(h, c.reported(mqttlog.BadPacket, describeViolation(why))) // logEnd has written its line
	}
}

func (h *host) stopDeliveries(c *conn) {
	for len(c.subscriptions) > 0 {
		h.removeSubscription(c, &c.subscriptions[len(c.subscriptions)-1].Subscription)
	}
	h.dropLive(c)
}

// blamesPacket reports whether a connection ends because of a packet that its client will probably send again.
func blamesPacket(reason packet.Reason) bool {
	switch reason {
	case packet.MalformedPacket, packet.ProtocolError, packet.ClientIDNotValid, packet.TopicFilterInvalid, packet.TopicNameInvalid,
		packet.TopicAliasInvalid, packet.PacketTooLarge, packet.PayloadFormatInvalid:
		return true
	}
	return false
}

// refusesLogin reports whether a waiting CONNECT gets a CONNACK with that reason. Some clients, such as MQTT.js and mosquitto_sub,
// give up for good after a refusal. So for a cause that passes by itself, the node only hangs up, as if it were down.
func refusesLogin(reason packet.Reason) bool {
	switch reason {
	case packet.ServerUnavailable, packet.ServerShuttingDown, packet.SessionTakenOver, packet.AdministrativeAction:
		return false
	}
	return true
}

// disconnectReason returns a reason that a DISCONNECT may have (MQTT-3.14.2-1).
func disconnectReason(reason packet.Reason) packet.Reason {
	if reason == packet.ServerUnavailable {
		return packet.ServerBusy
	}
	return reason
}

func (h *host) logEnd(c *conn) {
	level := slog.LevelWarn
	switch c.farewell.Reason {
	case packet.Success, packet.ServerShuttingDown, packet.ServerUnavailable:
		level = slog.LevelDebug // the cause is no device, or nothing is wrong
	case packet.SessionTakenOver, packet.KeepAliveTimeout, packet.AdministrativeAction:
		level = slog.LevelInfo
	}
	login := c.link.Login()
	h.log(level, "MQTT connection closed", "client", c.clientID, "user", login.User, "address", login.Address, "reason", c.farewell.Text)
}

// detach reports the end of a connection that holds a session.
func (h *host) detach(c *conn, fate willFate) {
	if !c.logged {
		return
	}
	command := mqttlog.Command{Kind: mqttlog.Detach, From: c.id, Expiry: c.terms.expiry, Sent: c.outbound.sent}
	if fate == publishWill {
		command.Flags = mqttlog.WithWill
	}
	h.leave(command)
}

func (h *host) closeOnceRouted(c *conn) {
	waits := false
	if h.unreported[c.clientID] == c {
		waits = c.link.Flush()
	}
	if !waits {
		h.close(c)
	}
}

// close finishes an ending connection.
func (h *host) close(c *conn) {
	if h.unreported[c.clientID] == c {
		delete(h.unreported, c.clientID)
		h.detach(c, publishWill)
	}
	if c.greeting == nil && c.version == packet.V5 && c.farewell.Reason != packet.Success {
		h.send(c, &packet.Packet{Type: packet.Disconnect, Reason: disconnectReason(c.farewell.Reason)})
	}
	h.write(c)
	c.state = closed
	c.link.Close()
	delete(h.byLink, c.link)
	delete(h.byNumber, c.id.Number)
	h.charge(c, 0)
	h.takeTurns(c.clientID)
	if c.greeting != nil {
		h.finishArrival(c.greeting)
	}
}

func (h *host) leave(detach mqttlog.Command) {
	if h.leaving == nil {
		h.leaving = leaving{}
	}
	h.leaving[detach.From.Number] = &departure{command: detach, sentAt: h.ticks}
	h.outbox.closeAcks() // they count only while the connection holds its session
	h.outbox.add(&detach, nil)
}

// leaveOrphan gives back a session whose connection has ended before it got it.
func (h *host) leaveOrphan(e *machine.MQTTEvent) {
	if h.leaving[e.From.Number] == nil {
		h.leave(mqttlog.Command{Kind: mqttlog.Detach, Flags: mqttlog.WithWill, From: e.From, Expiry: e.Session.Expiry})
	}
}

// detached follows the end of a connection in the machine. If c is still open, the cause lies elsewhere.
func (h *host) detached(c *conn, e *machine.MQTTEvent) {
	delete(h.leaving, e.From.Number)
	if c == nil {
		return
	}
	h.stopLingering(c)
	c.logged = false
	c.session = nil
	var successor *machine.MQTTSession
	if r := h.registry(); r != nil {
		successor = r.Session(c.clientID)
	}
	switch {
	case successor != nil && successor.Connected:
		h.end(c, takenOver, dropWill)
	case e.Has(mqttlog.Deleted):
		h.end(c, packet.Error{Reason: packet.AdministrativeAction, Text: "an administrator has deleted the session"}, dropWill)
	default:
		h.end(c, packet.Error{Reason: packet.ServerUnavailable, Text: "the leader has ended the connection"}, dropWill)
	}
}

// tick checks the timeouts once a second, and tells the leader that this host lives.
func (h *host) tick() {
	h.reportClosedGateway()
	h.admitArrivals() // others may have freed memory
	if h.ticks%rankingTicks == 0 {
		h.laggards = nil
	}
	if h.ticks%ticksPerSecond != 0 {
		return
	}
	if leader := h.Node.Leader(); leader != "" {
		h.leaderAt = h.ticks
		clear(h.sentAway)
		if h.busy() && h.registry().HasHost(h.Host) && slices.Contains(h.Node.Linked(), leader) {
			h.Node.Send(leader, (&frame{host: h.Host}).encode())
		}
	}
	h.reports.send(h)
	h.repeatDepartures()
	h.sentAway.forgetOld(h.ticks)
	h.tickOrder()
	h.tickCopies()
	h.tickBarrier()
	h.tickSystem()
	h.watches.PassSecond()
	maps.DeleteFunc(h.unstoredBirths, func(_ string, c *conn) bool { return c.state != open || c.birth.message == nil })
	var due []*conn
	for _, c := range h.byNumber {
		if h.isCutOff(c) || c.outbound.unreadable || len(c.outbound.queue)+len(c.outbound.copies.claims)+len(c.forbidden) > 0 || c.birth.isRefused {
			due = append(due, c)
		}
	}
	slices.SortFunc(due, byAge)
	for _, c := range due {
		c.outbound.unreadable = false
		h.markDirty(c)
		if h.isCutOff(c) {
			h.cutOff(c)
		}
		if c.birth.isRefused && c.state == open {
			h.repeatBirth(c)
		}
	}
}

// abort ends a connection without waiting for the outcomes of its requests.
func (h *host) abort(c *conn, why packet.Error) {
	h.end(c, why, publishWill)
	h.stopLingering(c)
	h.abandon(c)
	h.markDirty(c)
}

func (h *host) repeatDepartures() {
	for _, number := range slices.Sorted(maps.Keys(h.leaving)) {
		switch d := h.leaving[number]; {
		case h.ticks-d.sentAt < detachPause:
		case h.registry().HeldBy(d.command.From) == nil:
			delete(h.leaving, number)
		default:
			h.leave(d.command)
		}
	}
}

func (h *host) stop() {
	h.stopping = true
	for _, c := range h.connections() {
		h.end(c, packet.Error{Reason: packet.ServerShuttingDown, Text: "the node is stopping"}, publishWill)
	}
	h.reports.sendNow(h)
}

func (h *host) busy() bool { return len(h.byNumber)+len(h.leaving) > 0 }

func (h *host) retire() {
	clear(h.redials)
	h.arrivals = nil
	clear(h.arrivalsByID)
	for _, c := range h.connections() {
		h.abort(c, packet.Error{Reason: packet.ServerUnavailable, Text: "the node has closed its store"})
		h.close(c)
	}
	if h.inbox != "" {
		h.interest.remove(filterKey{pattern: h.inbox + ">"})
	}
	h.interest.release(len(h.interest.ending))
}
