package handoff

import (
	"errors"
	"log/slog"
	"slices"
	"time"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/replication"
)

const (
	// transferTimeoutTicks bounds a handoff on a member that keeps running, while it still leads.
	// successorTimeoutTicks bounds the wait for an entry of the next term after that.
	transferTimeoutTicks  = 150 // 3 s
	successorTimeoutTicks = tick.PerSecond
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
	// ProposeDeferred proposes the writes that wait for the next commit.
	ProposeDeferred()
	// Pause stops or continues taking messages and proposing.
	Pause(paused bool)
	// HandedOff ends a handoff after which this member does not lead in the same term.
	HandedOff()
}

// Replica is the part of replica.Replica that a Coordinator uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	Transfer(suits func(name string) bool) error
	EndTransfer()
}

// Config is what a Coordinator needs.
type Config struct {
	Host    Host
	Peers   *frame.Peers
	Ticks   *tick.Counter
	Logger  *slog.Logger
	Replica Replica
	// Responsive reports whether a member is linked and sends signs of life.
	Responsive func(name string) bool
	// Compare orders two members as successors, the better one first.
	Compare func(a, b string) int
}

// Coordinator runs the handoffs of one session.
type Coordinator struct {
	cfg Config

	active bool
	begun  uint64 // tick at which the active handoff began
	led    uint64 // tick at which this member led last during that handoff

	// wanted is true if this member was asked to step down, in favour of the member named to, or of
	// any member if to is empty.
	wanted bool
	to     string

	departing bool // this member has begun a planned stop; its owner drives the handoff with ContinueStop
	stopping  stoppingMembers
	resigned  uint64 // tick of the last attempt to resign
}

// New returns an idle Coordinator.
func New(cfg Config) *Coordinator { return &Coordinator{cfg: cfg} }

// Active reports whether this member is handing off the leadership.
func (c *Coordinator) Active() bool { return c.active }

// Departing reports whether this member has begun a planned stop.
func (c *Coordinator) Departing() bool { return c.departing }

// AnyStopping reports whether this member or a linked one has begun a planned stop.
func (c *Coordinator) AnyStopping() bool { return c.departing || len(c.stopping) > 0 }

// BeginStop begins a planned stop. It announces the stop, and asks the best prepared voter that is
// not stopping to lead. It returns false if this member does not serve or there is no such voter.
func (c *Coordinator) BeginStop() bool {
	c.departing = true
	c.cfg.Peers.Broadcast(frame.Handoff, nil)
	if c.active { // this member is already resigning or stepping down
		_ = c.cfg.Replica.Transfer(c.stopping.lacks) // ContinueStop tries again
		return true
	}
	return c.cfg.Host.Tenure().Serving && c.begin(anyMember)
}

// ContinueStop keeps looking for a successor. It returns false when another member leads, or when
// there is no successor to wait for.
func (c *Coordinator) ContinueStop() bool {
	status, holding := c.cfg.Replica.Raft()
	switch {
	case !c.cfg.Host.Tenure().Serving:
		return false
	case !c.active: // this member was elected again
		return c.begin(anyMember)
	case !c.stopping.leavesSuccessor(c.cfg.Peers.Self, status.Configuration, c.cfg.Responsive):
		c.cfg.Logger.Info("not waiting for a successor: too many other members are stopping or unreachable")
		return false
	case holding && status.Role == replication.Leader && !status.Transferring:
		// The best successor has failed, so any will do. Nothing new is proposed, so a voter will catch up.
		return c.cfg.Replica.Transfer(c.stopping.lacks) == nil
	}
	return true
}

func anyMember(string) bool { return true }

// Receive takes the body of a frame.Handoff, which is empty: its sender is stopping.
func (c *Coordinator) Receive(from string, body []byte) error {
	if len(body) > 0 {
		return errors.New("decode the notice of a stop: malformed")
	}
	c.stopping.add(from)
	return nil
}

// Unlinked forgets that a member was stopping.
func (c *Coordinator) Unlinked(name string) { c.stopping.remove(name) }

// StepDown schedules a handoff to the named member, or to any member if the name is empty.
func (c *Coordinator) StepDown(to string) { c.wanted, c.to = true, to }

// stepsDown reports whether the handoff that StepDown scheduled should begin now.
func (c *Coordinator) stepsDown() bool {
	tenure := c.cfg.Host.Tenure()
	able := tenure.Serving && !c.departing
	if !c.wanted || able && c.cfg.Ticks.Since(tenure.Since) < minTenureTicks {
		return false
	}
	c.wanted = false
	return able
}

// Resign hands the leadership to a member that suits, because this member holds the cluster back.
func (c *Coordinator) Resign(cause string, suits func(name string) bool) {
	if c.mayResign() {
		c.cfg.Logger.Warn("this leader is degrading the cluster; transferring leadership", "error", cause)
		c.resign(suits)
	}
}

// GiveWay is Resign for a member that avoids leading. Like a step-down, it waits until the clients have
// settled after the last change of leader.
func (c *Coordinator) GiveWay(suits func(name string) bool) {
	if c.mayResign() && c.cfg.Ticks.Since(c.cfg.Host.Tenure().Since) >= minTenureTicks {
		c.cfg.Logger.Info("this member avoids leading; transferring leadership")
		c.resign(suits)
	}
}

func (c *Coordinator) mayResign() bool {
	return !c.departing && !c.active && (c.resigned == 0 || c.cfg.Ticks.Since(c.resigned) >= resignTicks)
}

func (c *Coordinator) resign(suits func(name string) bool) {
	c.resigned = c.cfg.Ticks.Now()
	if c.cfg.Host.Tenure().Serving {
		c.begin(suits)
	} else { // the front ends have nothing to hand off
		c.transfer(suits)
	}
}

// Tick begins the handoff that StepDown scheduled, and ends one that has failed.
func (c *Coordinator) Tick() {
	status, holding := c.cfg.Replica.Raft()
	leads := holding && status.Role == replication.Leader
	switch {
	case !c.active:
		if to := c.to; c.stepsDown() {
			c.cfg.Logger.Info("stepping down on request", "to", to)
			c.begin(func(name string) bool { return to == "" || to == name })
		}
	case c.departing:
	case leads && status.Term == c.cfg.Host.Tenure().Term:
		if c.led = c.cfg.Ticks.Now(); !status.Transferring || c.cfg.Ticks.Since(c.begun) >= transferTimeoutTicks {
			c.End()
		}
	case c.cfg.Ticks.Since(c.led) >= successorTimeoutTicks:
		c.End()
	}
}

// Settle ends the handoff once an entry of a later term is applied.
func (c *Coordinator) Settle() {
	if tenure := c.cfg.Host.Tenure(); c.active && tenure.AppliedTerm != tenure.Term {
		if status, _ := c.cfg.Replica.Raft(); status.Leader.Name != c.cfg.Peers.Self {
			c.cfg.Logger.Info("leadership transferred", "to", status.Leader.Name, "term", status.Term)
		}
		c.End()
	}
}

// transfer asks the best voter that suits and is not stopping to lead. It returns false if there is none.
func (c *Coordinator) transfer(suits func(name string) bool) bool {
	var err error
	for _, worst := range slices.SortedFunc(slices.Values(c.cfg.Peers.Members), c.cfg.Compare) {
		err = c.cfg.Replica.Transfer(func(name string) bool {
			return suits(name) && c.stopping.lacks(name) && c.cfg.Compare(name, worst) <= 0
		})
		if err == nil {
			return true
		}
	}
	c.cfg.Logger.Info("no member to transfer leadership to", "error", err)
	return false
}

// begin starts a handoff to a voter that suits. It returns false if there is none.
func (c *Coordinator) begin(suits func(name string) bool) bool {
	c.cfg.Host.ProposeDeferred()
	if !c.transfer(suits) {
		return false
	}
	c.active, c.begun, c.led = true, c.cfg.Ticks.Now(), c.cfg.Ticks.Now()
	c.cfg.Host.Pause(true)
	return true
}

// End ends the active handoff, if there is one. The member continues if it never lost the leadership.
func (c *Coordinator) End() {
	if !c.active {
		return
	}
	c.active = false
	c.cfg.Replica.EndTransfer()
	if status, holding := c.cfg.Replica.Raft(); holding && status.Role == replication.Leader && status.Term == c.cfg.Host.Tenure().Term {
		c.cfg.Host.Pause(false)
	} else {
		c.cfg.Host.HandedOff()
	}
}
