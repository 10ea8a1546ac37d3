package broker

import (
	"cmp"
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/internal/mqtt/packet"
	"holdfast/internal/sorted"
	"holdfast/node/machine"
	"holdfast/node/mqtt/broker/device"
	"holdfast/node/mqtt/broker/watch"
)

// One call of pump writes to at most so many sockets, or so many bytes. It takes at most so many steps in search of retained
// messages, and ends at most so many interests. The rest waits for the next turn of the loop.
const (
	maxPumpConnections = 512
	maxPumpBytes       = 4 << 20
	maxPumpSearch      = 32 * sliceSearch
	maxPumpInterests   = 512
)

// host serves the connections of this member.
type host struct {
	*shared
	byLink    map[device.Link]*conn
	byNumber  map[uint64]*conn
	byID      map[string]*conn   // those that are not ending
	sortedIDs sorted.Set         // the keys of byID
	numbered  uint64             // connections so far
	hasPeers  bool               // another member has been linked
	arrivals  []*conn            // oldest first; see arrivals.go
	redials   map[string][]*conn // by client ID; see redial.go
	// arrivalsByID counts the arrivals of each client ID.
	arrivalsByID map[string]int
	// unreported has the ended connections whose Detach waits for their last messages, by client ID.
	unreported map[string]*conn
	// publishers are the connections that bring in the messages of bridges, oldest first. Some may have closed.
	publishers []*conn

	outbox      outbox
	responses   []response // that wait for pump, or for this member to apply their index
	dirty       []*conn    // have something to send, or to finish
	buffers     [][]byte   // for conn.out
	unsentBytes int        // in all conn.out
	passing     message    // see message.isPassing
	matcher     matcher
	order       order
	current     currentValues
	barrier     willBarrier
	store       storeReader
	copies      liveCopies
	laggards    *laggards // nil until a queue lacks space
	leaving     leaving
	sentAway    sentAway
	claims      []claim // for the other members
	reports     reports
	orders      orders
	endings     endings
	untaken     untakenSample
	watches     watch.Table
	tickTime    tickTime
	system      system
	inbox       string // see replies.go; "" until a device makes a request
	logQuota    logQuota
	liveBytes   int    // in the queues of all connections
	leaderAt    uint64 // the last tick at which this member knew a leader

	connectionsMemory int64 // the sum of conn.memory

	searchBudget int // what is left of sliceSearch for the connection that has its turn

	unstoredBirths map[string]*conn // by subject

	offerWindows map[string]offerWindow // by member
	offerTurn    int

	publishes, deliveries, missed uint64 // see Totals
}

func newHost(s *shared) *host {
	h := &host{
		shared: s, sentAway: sentAway{}, unstoredBirths: map[string]*conn{}, redials: map[string][]*conn{}, unreported: map[string]*conn{},
		arrivalsByID: map[string]int{},
	}
	h.order.lastWill = s.Machine.Applied()
	h.outbox.host = h
	h.offerWindows = map[string]offerWindow{}
	h.store.shared = s
	return h
}

// state is how far a connection has come.
type state uint8

const (
	connecting state = iota // it waits for its CONNACK
	open
	ending // it waits for the outcomes of its last requests
	closed
)

// conn is one network connection.
type conn struct {
	link     device.Link
	id       mqttlog.Connection
	clientID string
	since    int64 // the log's time of its CONNECT
	version  packet.Version
	state    state
	dirty    bool
	out      []byte // packets for the next pump

	terms    terms
	greeting *greeting   // while it is connecting
	local    *localState // nil unless it was admitted without a leader
	line     *bridgeLink // nil unless it belongs to a bridge of this cluster
	// session is nil unless the machine has one for this connection. logged is true as soon as it may have one.
	session *machine.MQTTSession
	logged  bool
	// forbidden has the subscriptions of the resumed session that the user may not have.
	forbidden []filterKey
	durable   bool
	serial    uint64        // of a connection that the leader has not logged; see claims.go
	farewell  *packet.Error // why it is ending
	lingering lingering
	isOrdered bool   // its messages with QoS 0 carry their order
	follows   uint64 // the index in that order

	pipeline               pipeline
	lastTopic, lastSubject string // of a publish
	aliases                []string
	unreleased             packet.IDSet    // unless it is durable
	subscriptions          []*subscription // sorted by filter
	filterMemory           int64           // bytes that they hold
	memory                 int64           // bytes of the connection itself; see charge
	intents                map[filterKey]intent
	subscribedIn           uint64 // the applied index at the end of its last SUBSCRIBE with a replay; the highest number until then
	outbound               outbound
	replies                *replyTable
	birth                  birth
	traffic                Traffic
}

// terms are what a client has asked for in its CONNECT.
type terms struct {
	expiry         uint32
	maxPacketBytes uint32 // 0 for no limit
	window         uint16 // messages with QoS 1 or 2 that the machine keeps ready
	receiveMaximum uint16 // those that may be in flight
	isBridge       bool
	wantsReasons   bool
	isNamedByHost  bool // the client ID is assigned, and so unique
}

// take handles the event of a socket.
func (h *host) take(in *device.Input) {
	c := h.byLink[in.Link]
	switch {
	case c == nil && in.IsConnect():
		h.connect(in)
	case c == nil:
	case in.Kind == device.Restricted:
		h.charge(c, c.link.MemoryBytes())
	case c.state == connecting:
		c.greeting.early = append(c.greeting.early, *in)
	case in.Kind == device.Drained:
		c.outbound.full = false
		h.markDirty(c)
	case in.Kind == device.Ended && c.lingering == sendsLast:
		c.lingering = countsLast
	case c.state != open:
	case in.Kind == device.Ended:
		h.end(c, in.Why, willFate(!in.DropsWill))
	case in.IsExcess:
		h.dropExcess(c, &in.Packet, in.Cost)
	default:
		h.receive(c, &in.Packet, in.Cost)
	}
}

func (h *host) receive(c *conn, p *packet.Packet, cost int) {
	needsSession := p.Type == packet.PubRel || p.Type == packet.PubRec || p.Type == packet.Unsubscribe
	if c.local != nil && c.durable && needsSession {
		h.withholdResponse(c, cost)
		return
	}
	switch p.Type {
	case packet.Publish:
		h.publishes++
		c.traffic.countIn(p, h.timeOfTick())
		h.system.receivedBytes += uint64(len(p.Payload))
		h.publish(c, p, cost)
	case packet.PubRel:
		h.release(c, p.ID, cost)
	case packet.PubAck, packet.PubRec, packet.PubComp:
		h.acknowledged(c, p, cost)
	case packet.Subscribe:
		h.subscribe(c, p, cost)
	case packet.Unsubscribe:
		h.unsubscribe(c, p, cost)
	case packet.PingReq:
		h.push(c, request{response: packet.PingResp, cost: cost, done: true})
	case packet.Disconnect:
		h.disconnect(c, p)
	default:
		h.violate(c, packet.ProtocolError, "the client has sent a "+p.Type.String()+", which is not allowed here")
	}
}

// observe follows an event of an entry with that timestamp.
func (h *host) observe(e *machine.MQTTEvent, timestamp int64) {
	h.followCopies(e)
	if e.Kind == mqttlog.Published {
		h.order.lastPublish = e.Location
		h.noteWill(e)
		h.published(e, timestamp)
		h.followValue(e, timestamp)
		h.retainAtPeers(e, timestamp)
		h.supersedeBirth(e, timestamp)
	}
	if e.Kind == mqttlog.Connected && !e.Has(mqttlog.Late) {
		h.yieldToLogged(e.Session.ClientID)
	}
	if e.From.Host != h.Host {
		return
	}
	c := h.byNumber[e.From.Number]
	switch {
	case e.Request != 0 && e.From.Number == 0:
		h.orders.applied(e)
	case e.Kind == mqttlog.Connected:
		h.connected(c, e)
	case e.Kind == mqttlog.Offered:
		h.store.readOffered(e, timestamp)
	case e.Kind == mqttlog.Detached:
		h.detached(c, e)
	case e.Request == twinRequest:
		h.settleTwin(c, lossOfLoggedTwin[e.Outcome])
	case c == nil:
	case e.Kind == mqttlog.ReplayResumed:
		h.resumeReplay(c, e.Pattern, e.Place.Seq)
	case e.Kind == mqttlog.Ready:
		h.markDirty(c)
	case e.Kind == mqttlog.Responded, e.Kind == mqttlog.Published && !e.Has(mqttlog.WithWill):
		h.applied(c, e)
	}
}

func (h *host) takeResponse(r response) {
	h.outbox.noteGap(&r)
	h.responses = append(h.responses, r)
}

// isDue reports whether this member can act on a response.
func (h *host) isDue(r *response) bool {
	return r.failure != noFailure || r.index <= h.Machine.Applied()
}

func (h *host) actOnResponses() {
	waiting := h.responses[:0]
	for _, r := range h.responses {
		c := h.byNumber[r.from.Number]
		switch {
		case r.from == mqttlog.Connection{Host: h.Host} && r.request == 0 && r.failure == refused:
			h.report(mqttlog.Reported{Cause: r.cause, Detail: "a message from another account or cluster", Messages: 1})
		case r.from.Number == 0:
			h.orders.finish(r.request, ErrUnconfirmed)
		case r.request == twinRequest:
			h.settleTwin(c, r.lossOfTwin())
		case c == nil:
		case !h.isDue(&r):
			waiting = append(waiting, r)
		case c.state == connecting:
			h.answeredConnect(c, &r)
		default:
			h.answered(c, &r)
		}
	}
	h.responses = waiting
}

func (h *host) hasWork() bool {
	return len(h.dirty)+len(h.claims)+len(h.interest.ending) > 0 || !h.outbox.empty() || slices.ContainsFunc(h.responses, func(r response) bool { return h.isDue(&r) })
}

// pump sends the output of the dirty connections, and then the requests. A leader on this member may respond to those at once.
func (h *host) pump() {
	if !h.hasWork() {
		h.store.forget()
		return
	}
	h.outbox.forward()
	h.actOnResponses()
	// The memory budget does not count the unused interests, so no more wait than one connection can leave.
	h.interest.release(max(maxPumpInterests, len(h.interest.ending)-maxSubscriptions))
	done, bytes, searched := 0, 0, 0
	for count := min(len(h.dirty), maxPumpConnections); done < count && bytes < maxPumpBytes && searched < maxPumpSearch; done++ {
		bytes += h.flush(h.dirty[done])
		searched += sliceSearch - h.searchBudget
	}
	h.dirty = slices.Delete(h.dirty, 0, done)
	h.store.forget()
	h.outbox.forward()
	h.announceClaims()
}

func (h *host) markDirty(c *conn) {
	if !c.dirty {
		c.dirty = true
		h.dirty = append(h.dirty, c)
	}
}

// takes reports whether a packet is within the client's maximum size (MQTT-3.1.2-24).
func (c *conn) takes(p *packet.Packet) bool {
	return c.terms.maxPacketBytes == 0 || packet.Size(c.version, p) <= int(c.terms.maxPacketBytes)
}

// send queues a packet for the next pump. A client would wait for ever for a response that it cannot take, so that ends
// its connection.
func (h *host) send(c *conn, p *packet.Packet) {
	if c.line != nil { // it has no socket of its own
		if p.Type == packet.PubAck {
			c.line.stored()
		}
		h.markDirty(c)
		return
	}
	if p.Type != packet.Publish { // the receivers of a message share the result of sendableProperties
		packet.ReplaceControls(p.Properties)
	}
	if !c.takes(p) {
		h.violate(c, packet.PacketTooLarge, "a "+p.Type.String()+" is larger than the client's maximum packet size")
		return
	}
	if last := len(h.buffers) - 1; c.out == nil && last >= 0 {
		c.out = h.buffers[last]
		h.buffers = h.buffers[:last]
	}
	if p.Type == packet.Publish {
		h.deliveries++
		c.traffic.countOut(p)
		h.system.sentBytes += uint64(len(p.Payload))
	}
	h.unsentBytes -= len(c.out)
	c.out = packet.Append(c.out, c.version, p)
	h.unsentBytes += len(c.out)
	h.markDirty(c)
}

// flush hands the packets of a connection to its socket, and returns their size.
func (h *host) flush(c *conn) (bytes int) {
	hasMore := h.deliver(c)
	if c.state == ending && c.pipeline.empty() && c.lingering == notLingering {
		h.closeOnceRouted(c)
	}
	bytes = len(c.out)
	h.write(c)
	c.dirty = false
	if hasMore && !c.outbound.full {
		h.markDirty(c)
	}
	return bytes
}

func (h *host) write(c *conn) {
	const maxBuffers, maxBufferBytes = 256, 4 * sliceBytes
	c.outbound.space, c.outbound.isAllSpace = 0, false
	if len(c.out) == 0 {
		return
	}
	if c.state != closed && c.link.Send(c.out) {
		c.outbound.full = true
	}
	h.unsentBytes -= len(c.out)
	if len(h.buffers) < maxBuffers && cap(c.out) <= maxBufferBytes {
		h.buffers = append(h.buffers, c.out[:0])
	}
	c.out = nil
}

// connections returns all connections, the oldest first.
func (h *host) connections() []*conn {
	return slices.SortedFunc(maps.Values(h.byNumber), byAge)
}

func byAge(a, b *conn) int { return cmp.Compare(a.id.Number, b.id.Number) }
