package broker

import (
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// A client ID may connect through the log connectBurst times at once, and then once for each connectPause. So two
// devices with one ID cannot wear out the flash. A connection that ends with a DISCONNECT does not count.
const (
	connectBurst = 20
	connectPause = ticksPerSecond
)

// acceptedTimeout is how long a connect waits for the mqttlog.Accepted of its predecessor, whose host may have died.
const acceptedTimeout = 2 * ticksPerSecond

// connects lets the connects of one client ID pass one at a time. The leader then knows the session that each one meets.
type connects struct {
	recent     map[string]recentConnects
	held       []*heldConnect            // oldest first
	heldByID   map[string][]*heldConnect // the same, with at most one of each host
	mayProceed bool                      // something has happened since the held connects were last tried
	lastSerial uint64
	pace       frontend.Pace // of the connects with a will, in a full store
}

type recentConnects struct {
	batch    uint64 // has the last one
	restedAt uint64 // the tick at which the whole burst is allowed again
	// The host of the last connect may have its packets until the tick acceptedBy; see redial.go.
	last       mqttlog.Connection
	acceptedBy uint64
}

type heldConnect struct {
	command mqttlog.Command
	size    int
	ticket  frontend.Ticket
}

func (cs *connects) forgetOld(batcher *frontend.Batcher, now uint64) {
	maps.DeleteFunc(cs.recent, func(_ string, r recentConnects) bool {
		return max(r.restedAt, r.acceptedBy) <= now && batcher.Decided(r.batch)
	})
}

// forgive takes the last connect of a session off its pace. s may be nil.
func (cs *connects) forgive(s *machine.MQTTSession) {
	if s == nil {
		return
	}
	if r, found := cs.recent[s.ClientID]; found {
		r.restedAt -= min(r.restedAt, connectPause)
		cs.recent[s.ClientID] = r
	}
}

func (cs *connects) noteAccepted(c *mqttlog.Command) {
	if r, found := cs.recent[c.ClientID]; found && r.last == c.From {
		r.acceptedBy = 0
		cs.recent[c.ClientID] = r
		cs.mayProceed = true
	}
}

func (l *leader) connect(c *mqttlog.Command, m *frontend.Message) {
	cs := &l.connects
	if c.Has(mqttlog.Late) { // its subscription follows at once, and it replaces nothing
		l.connectLate(c, len(m.Reply))
		return
	}
	earlier := cs.heldByID[c.ClientID]
	if len(earlier) == 0 && l.mayConnect(c) {
		l.decideConnect(c, len(m.Reply))
		return
	}
	held := &heldConnect{command: *c, size: len(m.Reply), ticket: l.requests.Keep()}
	// A host asks again only when it has ended its earlier connection.
	if at := slices.IndexFunc(earlier, func(e *heldConnect) bool { return e.command.From.Host == c.From.Host }); at >= 0 {
		ended := earlier[at]
		l.requests.Resume(ended.ticket, nil, func() { l.respond(response{from: ended.command.From, failure: superseded}) })
		earlier = slices.Delete(earlier, at, at+1)
		cs.held = slices.DeleteFunc(cs.held, func(e *heldConnect) bool { return e == ended })
	}
	if cs.heldByID == nil {
		cs.heldByID = map[string][]*heldConnect{}
	}
	cs.heldByID[held.command.ClientID] = append(earlier, held)
	cs.held = append(cs.held, held)
}

// connectLate gives a session to a connection that is open already. Only the end of that connection can refuse it.
func (l *leader) connectLate(c *mqttlog.Command, size int) {
	fits := l.admission.TakeReserve(int64(size), frontend.ForState)
	if !fits {
		l.respond(response{from: c.From, failure: unavailable, cause: mqttlog.NoSpace})
		return
	}
	l.write(c, size)
}

func (l *leader) mayConnect(c *mqttlog.Command) bool {
	recent := l.connects.recent[c.ClientID]
	isPaced := recent.restedAt >= l.ticks+connectBurst*connectPause
	if c.Will != nil && l.admission.FreeDisk() <= 0 && !l.connects.pace.Allows(l.admission) {
		return false
	}
	awaitsPackets := recent.last.Host != c.From.Host && l.ticks < recent.acceptedBy
	return !l.isImporting() && l.open() && l.batcher.Decided(recent.batch) && !isPaced && !awaitsPackets && !l.awaitsMemory(c)
}

func (l *leader) resumeConnects() {
	cs := &l.connects
	if !cs.mayProceed {
		return
	}
	cs.mayProceed = false
	cs.held = slices.DeleteFunc(cs.held, func(held *heldConnect) bool {
		clientID := held.command.ClientID
		if cs.heldByID[clientID][0] != held || !l.mayConnect(&held.command) {
			return false
		}
		cs.heldByID[clientID] = cs.heldByID[clientID][1:]
		if len(cs.heldByID[clientID]) == 0 {
			delete(cs.heldByID, clientID)
		}
		l.requests.Resume(held.ticket, nil, func() { l.decideConnect(&held.command, held.size) })
		return true
	})
}

// decideConnect logs a connect, unless neither it nor an earlier one leaves anything that must outlast a member.
func (l *leader) decideConnect(c *mqttlog.Command, size int) {
	cs, now := &l.connects, l.Node.Now()
	old := l.registry().Session(c.ClientID)
	// The status needs a stranger's session in the log, to name the queue that its device has left behind.
	if old == nil && c.Expiry == 0 && c.Will == nil && !mqttlog.IsSeparate(c.ClientID) {
		cs.lastSerial = max(cs.lastSerial+1, uint64(now))
		l.respond(response{from: c.From, serial: cs.lastSerial})
		return
	}
	c.User = l.sessionUser(old, c.User)
	var dueWill *mqttlog.Will
	if l.hasWill(old) && !cancelsWill(c, old, now) {
		dueWill = old.Will
	}
	memoryBytes := l.connectMemory(c, old)
	if memoryBytes > max(l.freeMemory(old), 0) {
		l.refuse(c, mqttlog.NoMemory, "")
		return
	}
	cause := l.admitConnect(c, size, old, dueWill)
	if cause != 0 {
		l.refuse(c, cause, "")
		return
	}
	if dueWill != nil {
		l.publishWill(old) // first, so that "offline" never follows the "online" of the new connection
	}
	l.write(c, size)
	l.noteEndedWill(old)
	l.admission.For(frontend.Connections, nil).ChargeMemory(memoryBytes)
	if cs.recent == nil {
		cs.recent = map[string]recentConnects{}
	}
	restedAt := max(cs.recent[c.ClientID].restedAt, l.ticks) + connectPause
	cs.recent[c.ClientID] = recentConnects{batch: l.batcher.OpenNumber(), restedAt: restedAt, last: c.From, acceptedBy: l.ticks + acceptedTimeout}
}

// admitConnect charges a connect, and the will that it makes due. It returns why the connect is refused, or 0. A known device is
// charged only for its wills, because nobody else can drain its queue. The session and the will may be nil.
func (l *leader) admitConnect(c *mqttlog.Command, size int, old *machine.MQTTSession, dueWill *mqttlog.Will) mqttlog.Cause {
	switch {
	case !l.fitsSessionShare(c, size, old):
		return mqttlog.SessionLimit
	case old != nil && !l.admission.TakeReserve(willBytes(c.Will)+willBytes(dueWill), frontend.ForPassing):
		return mqttlog.NoSpace
	case old == nil && !l.admission.For(frontend.Sessions, nil).TakeMemory(int64(mqttlog.SessionMemory+size), frontend.ForClient):
		return mqttlog.NoMemory
	case old == nil && !l.admission.TakeReserve(frontend.DiskBytes(size, 0), frontend.ForState):
		return mqttlog.NoSpace
	}
	if l.admission.FreeDisk() <= 0 {
		l.connects.pace.Charge(l.admission, 2*willBytes(c.Will)) // it is in the log now, and again when it is published
	}
	return 0
}

// cancelsWill reports whether a connect continues a session within the delay of its will (MQTT-3.1.3-9).
func cancelsWill(c *mqttlog.Command, s *machine.MQTTSession, now int64) bool {
	due, isScheduled := s.Due()
	return s.Will.Delay > 0 && s.Resumes(c, now) && (!isScheduled || now < due)
}
