package member

import (
	"time"

	"holdfast/node/jetstream"
	"holdfast/replication"
)

// handoverPause is how long a change of the subscriptions takes at most until
// every node's NATS server knows it and what was picked before has arrived, in
// ticks.
const handoverPause = 10 // 200 ms

// stepDownLimit bounds how long another member may take to lead, where this one goes on
// otherwise, in ticks: what is kept for it must not wait for ever. And forwardLimit bounds
// the whole change.
const (
	stepDownLimit = 150 // 3 s
	forwardLimit  = 500 // 10 s
)

// leastLead is for how long a leader serves before a client can have it replaced: the
// streams of all accounts change their leader together.
const leastLead = uint64(time.Second / TickInterval)

// reliefTicks is the pause between two attempts to leave the lead to a member that is
// better off.
const reliefTicks = uint64(10 * time.Second / TickInterval)

// handover is a planned change of leader. The order of its steps is what keeps
// every message from falling between two chairs; package bus tells why.
type handover struct {
	step  handoverStep
	since uint64 // tick at which the step began

	// wanted: somebody asked this member to step down, for the benefit of to or,
	// when that is empty, of any other member.
	wanted bool
	to     string
	// stays: the member goes on after the change, which drives itself; a member
	// that stops is driven by its owner.
	stays bool
	begun uint64 // tick
	heir  string // who said last that it serves
	ended bool   // the new leader has everything
	// missed: another leader has put entries between those of the doors, which still lead, and
	// those of the newest term. The doors do not know what came of them, and one, also if it is
	// no batch, may be in the place of a batch that they wait for.
	missed bool
}

type handoverStep uint8

const (
	noHandover   handoverStep = iota
	transferring              // another voter is asked to lead; messages are kept until it serves
	yielding                  // the NATS servers go over to it; what comes here is forwarded
	departed                  // the subscriptions are ended; what still comes is forwarded
)

func (l *life) enterHandover(step handoverStep) { l.handover.step, l.handover.since = step, l.now }

func (l *life) handoverPaused() bool { return l.now-l.handover.since >= handoverPause }

// BeginHandover begins a planned stop: the others are told, direct reads are left to
// them, and the best prepared voter that is not stopping is asked to lead. It returns
// false when this member does not lead or there is no such voter.
func (m *Member) BeginHandover() bool {
	l := m.life
	if l.ended != living {
		return false
	}
	l.departing = true
	l.tellSuccession(successionStops)
	l.doors.each((*jetstream.Door).LeaveDirect)
	if !l.serving {
		return false
	}
	if l.handover.step != noHandover { // one is under way, for want of room or on request
		l.handover.stays = false
		if l.handover.step == transferring {
			_ = l.replica.Transfer(l.stopping.lacks) // continueHandover asks again
		}
		return true
	}
	return l.beginHandover(anybody)
}

func anybody(string) bool { return true }

// beginHandover asks a voter that suits to lead; see Replica.Transfer.
func (l *life) beginHandover(suits func(name string) bool) bool {
	l.doors.each((*jetstream.Door).Handover)
	if l.precedence.all() { // or a host that vanished would be preferred
		l.doors.each((*jetstream.Door).GiveWay)
	}
	l.tellSuccession(successionBegins)
	if err := l.replica.Transfer(func(name string) bool { return suits(name) && l.stopping.lacks(name) }); err != nil {
		l.logger.Info("no member to hand the leadership to", "cause", err)
		l.tellSuccession(successionEnds)
		l.doors.each((*jetstream.Door).Lead)
		return false
	}
	l.handover = handover{begun: l.now}
	l.enterHandover(transferring)
	return true
}

// StepDown has the leadership given to another member with the next tick.
func (l *life) StepDown(to string) { l.handover.wanted, l.handover.to = true, to }

// stepsDown reports whether to do now what StepDown asked for.
func (l *life) stepsDown() bool {
	h := &l.handover
	if !h.wanted || l.serving && !l.departing && l.now-l.leadTick < leastLead {
		return false
	}
	h.wanted = false
	return l.serving && !l.departing
}

// relieve leaves the lead to a member that suits, because this one hinders the others.
func (l *life) relieve(cause string, suits func(name string) bool) {
	if l.departing || l.handover.step != noHandover || l.relieved != 0 && l.now-l.relieved < reliefTicks {
		return
	}
	l.relieved = l.now
	l.logger.Warn("this member hinders the cluster: it leaves the lead to another", "cause", cause)
	if l.serving {
		l.handover.stays = l.beginHandover(suits)
	} else if err := l.replica.Transfer(suits); err != nil { // the doors have nothing to hand over
		l.logger.Info("no member to hand the leadership to", "cause", err)
	}
}

// followHandover begins a change of leader that was asked for, and continues and ends
// one that this member survives. It is called with every tick.
func (l *life) followHandover() {
	h := &l.handover
	switch {
	case h.step == noHandover:
		if to, due := h.to, l.stepsDown(); due {
			l.logger.Info("stepping down, as a client asked", "to", to)
			h.stays = l.beginHandover(func(name string) bool { return to == "" || to == name })
		}
	case !h.stays:
	case l.continueHandover() && !l.handoverFailed():
	case h.step == departed && !l.handoverPaused() && !l.handoverFailed():
	default:
		l.endHandover()
	}
}

// handoverFailed reports that nobody took over, or not for long.
func (l *life) handoverFailed() bool {
	status, holding := l.replica.Raft()
	h := &l.handover
	leads := holding && status.Role == replication.Leader && l.appliedTerm == status.Term
	another := holding && status.Leader.Name != "" && status.Leader.Name != l.options.Name
	return l.now-h.begun >= forwardLimit || h.step == transferring && l.now-h.begun >= stepDownLimit && !another ||
		leads && !(h.step == transferring && status.Transferring)
}

// ContinueHandover looks whether the next step can be taken, and returns false
// when there is none or no successor is left to wait for. It is to be called with
// every tick.
func (m *Member) ContinueHandover() bool {
	l := m.life
	if l.ended != living || !l.continueHandover() {
		return false
	}
	status, _ := l.replica.Raft()
	reachable := func(name string) bool { return l.precedence.has(name) && !l.precedence.silent(name) }
	if !l.stopping.leavesSuccessor(l.options.Name, status.Configuration, reachable) {
		l.logger.Info("not waiting for a successor: too many other members are stopping or unreachable")
		return false
	}
	return true
}

func (l *life) continueHandover() bool {
	status, holding := l.replica.Raft()
	leads := holding && status.Role == replication.Leader
	another := holding && !leads && status.Leader.Name != ""
	h := &l.handover
	switch h.step {
	case noHandover:
		return false
	case transferring:
		switch {
		case another && h.heir == status.Leader.Name:
			l.logger.Info("leadership handed over", "to", h.heir, "term", status.Term)
			l.doors.each((*jetstream.Door).Yield)
			l.enterHandover(yielding)
		case leads && !h.stays && !status.Transferring: // nothing new is proposed: somebody will catch up
			return l.replica.Transfer(l.stopping.lacks) == nil
		}
	case yielding:
		if another && l.handoverPaused() && !l.doors.hold() {
			l.doors.each((*jetstream.Door).Depart)
			l.tellSuccession(successionEnds)
			l.enterHandover(departed)
		}
	case departed:
		return another && !h.ended && l.precedence.has(status.Leader.Name)
	}
	return true
}

// endHandover lets the door go, or lead again when nobody took over.
func (l *life) endHandover() {
	step, missed := l.handover.step, l.handover.missed
	if step == noHandover {
		return
	}
	l.handover = handover{}
	l.tellSuccession(successionEnds)
	l.replica.EndTransfer()
	status, holding := l.replica.Raft()
	leads := holding && status.Role == replication.Leader
	if leads && (status.Term == l.leadTerm || step == transferring && !missed && l.appliedTerm == status.Term) {
		l.leadTerm = status.Term // it may have been elected again
		l.doors.each((*jetstream.Door).Lead)
	} else {
		l.stopServing(status)
	}
	l.followRole()
}

// Finish ends a member in order: with a checkpoint, so that the next start has
// nothing to apply again.
func (m *Member) Finish() {
	l := m.life
	if l.ended != living {
		return
	}
	l.endHandover()
	l.lastCheckpoint()
	if l.serving {
		l.serving = false
		l.doors.each((*jetstream.Door).Shutdown) // nobody took over
	}
	l.end(stop, nil)
}
