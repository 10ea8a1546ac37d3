package handoff

import (
	"log/slog"
	"time"

	"holdfast/node/internal/frontend"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/replication"
)

const (
	// propagationTicks is the longest time until every NATS server knows of a changed
	// subscription, and the messages that it routed before have arrived.
	propagationTicks = 10 // 200 ms
	// transferTimeoutTicks bounds the wait for another leader on a member that keeps running,
	// because the held messages must not wait for ever. totalTimeoutTicks bounds the whole handoff.
	transferTimeoutTicks = 150 // 3 s
	totalTimeoutTicks    = 500 // 10 s
	// minTenureTicks is how long a leader serves before a client can make it step down, because
	// the streams of all accounts change their leader together.
	minTenureTicks = tick.PerSecond
	// resignTicks is the pause between two attempts to resign.
	resignTicks = uint64(10 * time.Second / tick.Interval)
)

// Tenure describes a member's leadership.
type Tenure struct {
	Serving bool   // the front ends lead; this stays true during a handoff
	Term    uint64 // in which they led last
	Since   uint64 // tick at which they began to lead
	// AppliedTerm is the term of the newest applied entry. Once it is the current term, the
	// member has applied everything that earlier leaders acknowledged.
	AppliedTerm uint64
}

// Host is the session, which owns the leadership.
type Host interface {
	Tenure() Tenure
	// HandoffEnded reports the end of a handoff. If resume is true, this member still leads and
	// its front ends continue where they stopped. Otherwise they must follow.
	HandoffEnded(resume bool)
}

// Replica is the part of replica.Replica that a Coordinator uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	Transfer(suits func(name string) bool) error
	EndTransfer()
}

// Frontends are the front ends of the session.
type Frontends interface {
	Lead()
	EachForwarder(step func(frontend.Forwarder))
	EachReader(call func(frontend.FollowerReader))
	Holds() bool
	Forwarded(name string, message *frontend.Message) (found bool)
}

// Links says which members are linked, and which of these also send signs of life.
type Links interface {
	IsLinked(name string) bool
	Responsive(name string) bool
	AllResponsive() bool
}

// Config is what a Coordinator needs.
type Config struct {
	Host      Host
	Peers     *frame.Peers
	Ticks     *tick.Counter
	Logger    *slog.Logger
	Replica   Replica
	Frontends Frontends
	Links     Links
}

// Coordinator runs the handoffs of one session.
type Coordinator struct {
	cfg Config

	out       outgoing
	in        incoming
	departing bool // this member has begun a planned stop
	stopping  stoppingMembers
	resigned  uint64 // tick of the last attempt to resign
}

// outgoing is the old leader's side of a handoff.
type outgoing struct {
	step  step
	begun uint64 // tick at which the handoff began
	since uint64 // tick at which the step began

	// wanted is true if a client has asked this member to step down. The client prefers the
	// member named to, or any member if to is empty.
	wanted bool
	to     string
	// stays is true if this member keeps running, so that Tick drives the handoff. The owner of a
	// stopping member drives it with ContinueStop.
	stays     bool
	successor string // the member that reported last that it serves
	ended     bool   // the successor has received everything
	// missed is true if another leader has appended entries since the front ends began to lead.
	// The front ends do not know the results of these entries, and any of them may have replaced
	// a batch that a front end waits for.
	missed bool
}

type step uint8

// The steps are described in the package comment.
const (
	idle step = iota
	transferring
	yielding
	departed
)

// New returns an idle Coordinator.
func New(cfg Config) *Coordinator { return &Coordinator{cfg: cfg} }

// Active reports whether this member is handing off the leadership.
func (c *Coordinator) Active() bool { return c.out.step != idle }

// Departing reports whether this member has begun a planned stop.
func (c *Coordinator) Departing() bool { return c.departing }

// TermPassed reports that the entries of term are applied, and that an entry of a later term follows.
func (c *Coordinator) TermPassed(term uint64) {
	c.out.missed = c.out.missed || term != c.cfg.Host.Tenure().Term
}

// BeginStop begins a planned stop. It announces the stop, leaves direct reads to the other members,
// and asks the best prepared voter that is not stopping to lead. It returns false if this member
// does not serve or there is no such voter.
func (c *Coordinator) BeginStop() bool {
	c.departing = true
	c.announce(signalStops)
	c.cfg.Frontends.EachReader(frontend.FollowerReader.LeaveDirect)
	if !c.cfg.Host.Tenure().Serving {
		return false
	}
	if c.Active() { // this member is already resigning or stepping down
		c.out.stays = false
		if c.out.step == transferring {
			_ = c.cfg.Replica.Transfer(c.stopping.lacks) // advance tries again
		}
		return true
	}
	return c.begin(func(string) bool { return true })
}

// ContinueStop takes the next step of a planned stop if it can. It returns false when no step is
// left, or when there is no successor to wait for.
func (c *Coordinator) ContinueStop() bool {
	if !c.advance() {
		return false
	}
	status, _ := c.cfg.Replica.Raft()
	if !c.stopping.leavesSuccessor(c.cfg.Peers.Self, status.Configuration, c.cfg.Links.Responsive) {
		c.cfg.Logger.Info("not waiting for a successor: too many other members are stopping or unreachable")
		return false
	}
	return true
}

// StepDown schedules a handoff to the named member, or to any member if the name is empty.
func (c *Coordinator) StepDown(to string) { c.out.wanted, c.out.to = true, to }

// stepsDown reports whether the handoff that StepDown scheduled should begin now.
func (c *Coordinator) stepsDown() bool {
	tenure := c.cfg.Host.Tenure()
	able := tenure.Serving && !c.departing
	if !c.out.wanted || able && c.cfg.Ticks.Since(tenure.Since) < minTenureTicks {
		return false
	}
	c.out.wanted = false
	return able
}

// Resign hands the leadership to a member that suits, because this member holds the cluster back.
func (c *Coordinator) Resign(cause string, suits func(name string) bool) {
	if c.departing || c.Active() || c.resigned != 0 && c.cfg.Ticks.Since(c.resigned) < resignTicks {
		return
	}
	c.resigned = c.cfg.Ticks.Now()
	c.cfg.Logger.Warn("this leader is degrading the cluster; transferring leadership", "error", cause)
	if c.cfg.Host.Tenure().Serving {
		c.out.stays = c.begin(suits)
	} else if err := c.cfg.Replica.Transfer(suits); err != nil { // the front ends have nothing to hand off
		c.cfg.Logger.Info("no member to transfer leadership to", "error", err)
	}
}

// Tick drives both sides of a handoff, except on a member that is stopping.
func (c *Coordinator) Tick() {
	switch {
	case !c.Active():
		if to := c.out.to; c.stepsDown() {
			c.cfg.Logger.Info("stepping down on request", "to", to)
			c.out.stays = c.begin(func(name string) bool { return to == "" || to == name })
		}
	case !c.out.stays:
	case c.advance() && !c.failed():
	case c.out.step == departed && !c.propagated() && !c.failed():
	default:
		c.End()
	}
	c.checkIncoming()
}

// begin asks a voter that suits to lead. It returns false if there is none.
func (c *Coordinator) begin(suits func(name string) bool) bool {
	c.cfg.Frontends.EachForwarder(frontend.Forwarder.Handover)
	if c.cfg.Links.AllResponsive() { // otherwise the NATS servers might prefer a vanished host
		c.cfg.Frontends.EachForwarder(frontend.Forwarder.GiveWay)
	}
	c.announce(signalBegins)
	if err := c.cfg.Replica.Transfer(func(name string) bool { return suits(name) && c.stopping.lacks(name) }); err != nil {
		c.cfg.Logger.Info("no member to transfer leadership to", "error", err)
		c.announce(signalEnds)
		c.cfg.Frontends.Lead()
		return false
	}
	c.out = outgoing{begun: c.cfg.Ticks.Now()}
	c.enter(transferring)
	return true
}

func (c *Coordinator) enter(next step) { c.out.step, c.out.since = next, c.cfg.Ticks.Now() }

// propagated reports whether all NATS servers have had time to see the current step.
func (c *Coordinator) propagated() bool { return c.cfg.Ticks.Since(c.out.since) >= propagationTicks }

// failed reports whether no member took over in time, or the leadership has come back.
func (c *Coordinator) failed() bool {
	status, holding := c.cfg.Replica.Raft()
	leads := holding && status.Role == replication.Leader && c.cfg.Host.Tenure().AppliedTerm == status.Term
	another := holding && status.Leader.Name != "" && status.Leader.Name != c.cfg.Peers.Self
	took := c.cfg.Ticks.Since(c.out.begun)
	return took >= totalTimeoutTicks || c.out.step == transferring && took >= transferTimeoutTicks && !another ||
		leads && !(c.out.step == transferring && status.Transferring)
}

// advance takes the next step if it can. It returns false when there is nothing left to wait for.
func (c *Coordinator) advance() bool {
	status, holding := c.cfg.Replica.Raft()
	leads := holding && status.Role == replication.Leader
	another := holding && !leads && status.Leader.Name != ""
	switch c.out.step {
	case idle:
		return false
	case transferring:
		switch {
		case another && c.out.successor == status.Leader.Name:
			c.cfg.Logger.Info("leadership transferred", "to", c.out.successor, "term", status.Term)
			c.cfg.Frontends.EachForwarder(frontend.Forwarder.Yield)
			c.enter(yielding)
		case leads && !c.out.stays && !status.Transferring: // nothing new is proposed, so a voter will catch up
			return c.cfg.Replica.Transfer(c.stopping.lacks) == nil
		}
	case yielding:
		if another && c.propagated() && !c.cfg.Frontends.Holds() {
			c.cfg.Frontends.EachForwarder(frontend.Forwarder.Depart)
			c.announce(signalEnds)
			c.enter(departed)
		}
	case departed:
		return another && !c.out.ended && c.cfg.Links.IsLinked(status.Leader.Name)
	}
	return true
}

// End ends the active handoff, if there is one. The front ends resume if this member never lost the
// leadership, or was elected again without another leader in between.
func (c *Coordinator) End() {
	if !c.Active() {
		return
	}
	out := c.out
	c.out = outgoing{}
	c.announce(signalEnds)
	c.cfg.Replica.EndTransfer()
	status, holding := c.cfg.Replica.Raft()
	tenure := c.cfg.Host.Tenure()
	leads := holding && status.Role == replication.Leader
	c.cfg.Host.HandoffEnded(leads && (status.Term == tenure.Term || out.step == transferring && !out.missed && tenure.AppliedTerm == status.Term))
}
