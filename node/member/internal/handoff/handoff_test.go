package handoff

import (
	"bytes"
	"testing"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
	"holdfast/node/replica"
)

// fixture is a Coordinator on n1, which n2 has deposed.
type fixture struct {
	*Coordinator
	Host
	tenure  Tenure
	ticks   tick.Counter
	wire    membertest.Wire
	replica *replica.Replica
}

func (f *fixture) Tenure() Tenure { return f.tenure }

func deposed(t *testing.T) *fixture {
	f := &fixture{}
	_, f.replica = membertest.Deposed(t)
	f.Coordinator = New(Config{Host: f, Peers: membertest.Peers(&f.wire), Ticks: &f.ticks, Replica: f.replica})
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
	if c.tenure.Serving = false; c.stepsDown() || c.out.wanted {
		t.Error("who does not lead any more keeps the wish")
	}
}

// What is kept for a member that leads already can only go there: it is waited for, but not
// for ever. Without a leader this member goes on sooner.
func TestANewLeaderIsWaitedFor(t *testing.T) {
	c := deposed(t) // n2 leads
	c.out = outgoing{step: transferring, stays: true}
	if c.ticks.Advance(transferTimeoutTicks); c.failed() {
		t.Error("given up, although n2 leads")
	}
	if c.ticks.Advance(totalTimeoutTicks - transferTimeoutTicks); !c.failed() {
		t.Error("it waits for ever")
	}
}

// A link may break when the new leader says that it serves, so who is linked hears it again.
func TestWhoIsLinkedHearsWhoServes(t *testing.T) {
	c := deposed(t)
	if c.Linked("n2"); c.wire.Last[frame.Handoff] != nil {
		t.Error("a follower says that it serves")
	}
	c.tenure.Serving = true
	if c.Linked("n2"); !bytes.Equal(c.wire.Last[frame.Handoff], []byte{signalServes}) {
		t.Error("the leader does not say that it serves")
	}
}

// Who is elected again after another member led restarts its front ends: they know nothing
// of what the other one's batches did, and may wait for one of their own that is replaced,
// also if the other one never served.
func TestDoorsThatMissedSomethingAreOpenedAnew(t *testing.T) {
	for _, test := range []struct {
		terms  []uint64 // of the entries; the front ends led in the first, this member leads in the last
		missed bool
	}{{[]uint64{1, 3}, false}, {[]uint64{1, 2, 3}, true}} {
		c := deposed(t)
		c.tenure, c.out.step = Tenure{Serving: true, Term: 1}, transferring
		for _, term := range test.terms[:len(test.terms)-1] {
			c.TermPassed(term)
		}
		if c.out.missed != test.missed {
			t.Errorf("after entries of the terms %v: missed is %v", test.terms, c.out.missed)
		}
	}
}
