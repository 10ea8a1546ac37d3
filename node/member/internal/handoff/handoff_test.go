package handoff

import (
	"log/slog"
	"testing"

	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
	"holdfast/node/replica"
)

// fixture is a Coordinator on n1, which n2 has deposed.
type fixture struct {
	*Coordinator
	Host
	tenure    Tenure
	handedOff bool
	ticks     tick.Counter
	wire      membertest.Wire
	replica   *replica.Replica
}

func (f *fixture) Tenure() Tenure { return f.tenure }

func (f *fixture) HandedOff() { f.handedOff = true }

func deposed(t *testing.T) *fixture {
	f := &fixture{}
	_, f.replica = membertest.Deposed(t)
	f.Coordinator = New(Config{Host: f, Peers: membertest.Peers(&f.wire), Ticks: &f.ticks, Replica: f.replica, Logger: slog.New(slog.DiscardHandler)})
	return f
}

// A client can have the leader replaced, but not so often that nobody leads for long.
func TestALeaderServesBeforeItIsReplaced(t *testing.T) {
	c := deposed(t)
	c.tenure = Tenure{Serving: true, Since: 100}
	c.ticks.Advance(100 + minTenureTicks - 1)
	c.StepDown("n2")
	if c.stepsDown() {
		t.Error("a leader steps down that has just begun")
	}
	c.ticks.Advance(1)
	if !c.stepsDown() || c.stepsDown() {
		t.Error("it does not step down once when it has served")
	}
	c.StepDown("")
	if c.tenure.Serving = false; c.stepsDown() || c.wanted {
		t.Error("who does not lead any more keeps the wish")
	}
}

// A leader that has lost the leadership in a handoff waits for the next leader's first entry, so that it
// can respond to all that was applied. But it does not wait for ever.
func TestTheSuccessorIsWaitedFor(t *testing.T) {
	for name, after := range map[string]func(*fixture){
		"its entry is applied": func(f *fixture) { f.tenure.AppliedTerm++; f.Settle() },
		"it takes too long":    func(f *fixture) { f.ticks.Advance(1); f.Tick() },
	} {
		f := deposed(t) // n2 leads
		f.tenure, f.active = Tenure{Serving: true, Term: 1, AppliedTerm: 1}, true
		f.ticks.Advance(successorTimeoutTicks - 1)
		f.Settle()
		if f.Tick(); f.handedOff {
			t.Errorf("%s: the handoff has ended early", name)
		}
		if after(f); !f.handedOff || f.Active() {
			t.Errorf("%s: the handoff has not ended", name)
		}
	}
}
