package broker

import (
	"time"

	"holdfast/internal/heap"
	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// hostTimeout is the silence after which the leader ends the connections of a host. An election takes up to two
	// seconds more, so the will of a device that dies with its node is out within 15 s.
	// Session expiries and will delays count from that moment, because nobody has recorded the time of the crash.
	// This departs from MQTT-4.1.0-2 and MQTT-3.1.2-8.
	hostTimeout = 10 * ticksPerSecond
	// maxDue bounds the wills and expiries of one batch.
	maxDue = 512
	// willPause is the time after which a will is tried again, if even the reserve had no space for it.
	willPause = int64(500 * time.Millisecond)
)

// clocks has the times at which the leader must act by itself.
type clocks struct {
	due            heap.Heap[*timer]
	bySession      map[*machine.MQTTSession]*timer
	batch          uint64            // has the last wills and expiries
	heard          map[uint64]uint64 // the tick of each host's last sign of life
	absenceSeconds uint32            // the limit with which the timers were set
}

type timer struct {
	session  *machine.MQTTSession
	at       int64
	position heap.Position
}

func (t *timer) Before(other *timer) bool { return t.at < other.at }
func (t *timer) Position() *heap.Position { return &t.position }

// follow sets, moves or removes the timer of a session.
func (cs *clocks) follow(s *machine.MQTTSession) {
	at, isDue := s.Due()
	if isDue {
		cs.set(s, at)
	} else if t := cs.bySession[s]; t != nil {
		cs.due.Remove(t)
		delete(cs.bySession, s)
	}
}

func (cs *clocks) set(s *machine.MQTTSession, at int64) {
	if cs.bySession == nil {
		cs.bySession = map[*machine.MQTTSession]*timer{}
	}
	t := cs.bySession[s]
	if t == nil {
		t = &timer{session: s}
		cs.bySession[s] = t
	}
	t.at = at
	cs.due.Put(t)
}

// nextDue returns the log's time at which runClocks has work, or 0.
func (l *leader) nextDue() int64 {
	if len(l.clocks.due) == 0 || !l.batcher.Decided(l.clocks.batch) || !l.registry().IsOpen() {
		return 0
	}
	return l.clocks.due[0].at
}

// runClocks publishes the wills that are due, and ends the sessions that have expired. Each command is conditional, and
// its event sets the session's next timer.
func (l *leader) runClocks() {
	cs := &l.clocks
	if l.state != nil && l.state.Limits.AbsenceSeconds != cs.absenceSeconds {
		cs.absenceSeconds = l.state.Limits.AbsenceSeconds
		for _, s := range l.state.Sessions() {
			cs.follow(s)
		}
	}
	if due := l.nextDue(); due == 0 || due > l.Node.Now() {
		return
	}
	if l.limits.AbsenceSeconds != cs.absenceSeconds { // a node that starts with a longer absence must not apply the old one
		l.open()
	}
	now := l.Node.Now()
	for n := 0; n < maxDue && len(cs.due) > 0 && cs.due[0].at <= now; n++ {
		s := cs.due.Pop().session
		delete(cs.bySession, s)
		switch {
		case s.Will == nil && now < l.graceEnd(s):
			cs.set(s, l.graceEnd(s))
			continue
		case s.Will == nil:
			l.writeOwn(&mqttlog.Command{Kind: mqttlog.EndSession, Flags: mqttlog.Expired, ClientID: s.ClientID})
		case l.hasWill(s) && l.admission.TakeReserve(willBytes(s.Will), frontend.ForPassing):
			l.publishWill(s)
		default:
			cs.set(s, now+willPause)
			continue
		}
		cs.batch = l.batcher.OpenNumber()
	}
}

// graceEnd returns the log's time before which the longest absence ends no session. The site may have been down until this
// leader began, and that is not the absence of a device.
func (l *leader) graceEnd(s *machine.MQTTSession) int64 {
	if s.Lifetime() == s.Expiry {
		return 0
	}
	return l.since + int64(min(time.Duration(s.Lifetime())*time.Second, time.Hour))
}

func (l *leader) heardFrom(host uint64) {
	delete(l.foreign.silent, host)
	if _, isWatched := l.clocks.heard[host]; isWatched {
		l.clocks.heard[host] = l.ticks
	}
}

// endSilentHosts ends the connections of the members that have died or restarted. A member that is only cut off has
// closed them before; see leaderTimeout.
func (l *leader) endSilentHosts() {
	heard := map[uint64]uint64{}
	for _, host := range l.state.Hosts() {
		at, isWatched := l.clocks.heard[host]
		switch {
		case !isWatched, host == l.Host:
			heard[host] = l.ticks
		case l.ticks-at >= hostTimeout:
			l.writeOwn(&mqttlog.Command{Kind: mqttlog.EndHost, From: mqttlog.Connection{Host: host}})
		default:
			heard[host] = at
		}
	}
	l.clocks.heard = heard
}
