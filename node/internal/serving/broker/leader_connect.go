package broker

import (
	"maps"
	"slices"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// A client ID may connect through the log connectBurst times at once, and then once for each connectPause. So two
// devices with one ID cannot wear out the flash.
const (
	connectBurst = 20
	connectPause = ticksPerSecond
)

// connects lets the connects of one client ID pass one at a time. The leader then knows the session that each one meets.
type connects struct {
	recent     map[string]recentConnects
	held       []*heldConnect // oldest first
	heldByID   map[string]*heldConnect
	mayProceed bool // something has happened since the held connects were last tried
	lastSerial uint64
	pace       pace // of the connects with a will, in a full store
}

type recentConnects struct {
	batch    uint64 // has the last one
	restedAt uint64 // the tick at which the whole burst is allowed again
}

type heldConnect struct {
	command mqttlog.Command
	size    int
	ticket  frontend.Ticket
}

func (cs *connects) forgetOld(batcher *frontend.Batcher, now uint64) {
	maps.DeleteFunc(cs.recent, func(_ string, r recentConnects) bool { return r.restedAt <= now && batcher.Decided(r.batch) })
}

func (l *leader) connect(c *mqttlog.Command, m *frontend.Message) {
	cs := &l.connects
	if c.Has(mqttlog.Late) { // its subscription follows at once, and it replaces nothing
		l.connectLate(c, len(m.Reply))
		return
	}
	older := cs.heldByID[c.ClientID]
	if older == nil && l.mayConnect(c) {
		l.decideConnect(c, len(m.Reply))
		return
	}
	held := heldConnect{command: *c, size: len(m.Reply), ticket: l.requests.Keep()}
	if older != nil {
		l.requests.Resume(older.ticket, nil, func() { l.respond(response{from: older.command.From, failure: superseded}) })
		*older = held
		return
	}
	if cs.heldByID == nil {
		cs.heldByID = map[string]*heldConnect{}
	}
	cs.heldByID[c.ClientID] = &held
	cs.held = append(cs.held, &held)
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
	if c.Will != nil && l.admission.FreeDisk() <= 0 && !l.connects.pace.allows(l.admission) {
		return false
	}
	return l.open() && l.batcher.Decided(recent.batch) && !isPaced
}

func (l *leader) resumeConnects() {
	cs := &l.connects
	if !cs.mayProceed {
		return
	}
	cs.mayProceed = false
	cs.held = slices.DeleteFunc(cs.held, func(held *heldConnect) bool {
		if !l.mayConnect(&held.command) {
			return false
		}
		delete(cs.heldByID, held.command.ClientID)
		l.requests.Resume(held.ticket, nil, func() { l.decideConnect(&held.command, held.size) })
		return true
	})
}

// decideConnect logs a connect, unless neither it nor an earlier one leaves anything that must outlast a member.
func (l *leader) decideConnect(c *mqttlog.Command, size int) {
	cs, now := &l.connects, l.Node.Now()
	old := l.registry().Session(c.ClientID)
	if old == nil && c.Expiry == 0 && c.Will == nil {
		cs.lastSerial = max(cs.lastSerial+1, uint64(now))
		l.respond(response{from: c.From, serial: cs.lastSerial})
		return
	}
	var dueWill *mqttlog.Will
	if l.hasWill(old) && !cancelsWill(c, old, now) {
		dueWill = old.Will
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
	if cs.recent == nil {
		cs.recent = map[string]recentConnects{}
	}
	restedAt := max(cs.recent[c.ClientID].restedAt, l.ticks) + connectPause
	cs.recent[c.ClientID] = recentConnects{batch: l.batcher.OpenNumber(), restedAt: restedAt}
}

// admitConnect charges a connect, and the will that it makes due. It returns why the connect is refused, or 0. A known device is
// charged only for its wills, because nobody else can drain its queue. The session and the will may be nil.
func (l *leader) admitConnect(c *mqttlog.Command, size int, old *machine.MQTTSession, dueWill *mqttlog.Will) mqttlog.Cause {
	switch {
	case old != nil && !l.admission.TakeReserve(willBytes(c.Will)+willBytes(dueWill), frontend.ForPassing):
		return mqttlog.NoSpace
	case old == nil && !l.admission.TakeMemory(int64(mqttlog.SessionMemory+size), frontend.ForReplacing):
		return mqttlog.NoMemory
	case old == nil && !l.admission.TakeReserve(frontend.DiskBytes(size, 0), frontend.ForState):
		return mqttlog.NoSpace
	}
	if l.admission.FreeDisk() <= 0 {
		l.connects.pace.debtBytes += 2 * willBytes(c.Will) // it is in the log now, and again when it is published
	}
	return 0
}

// cancelsWill reports whether a connect continues a session within the delay of its will (MQTT-3.1.3-9).
func cancelsWill(c *mqttlog.Command, s *machine.MQTTSession, now int64) bool {
	due, isScheduled := s.Due()
	return s.Will.Delay > 0 && s.Resumes(c, now) && (!isScheduled || now < due)
}
