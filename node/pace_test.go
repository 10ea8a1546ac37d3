package node

import (
	"testing"
	"time"

	"holdfast/node/member"
)

// pacedLoop drives a pace as the event loop does, on a clock of its own.
type pacedLoop struct {
	pace
	status       Status
	now          time.Time
	turns, ticks int
}

func newPacedLoop(name string) *pacedLoop {
	now := time.Unix(1, 0)
	return &pacedLoop{pace: *newPace(now), now: now, status: Status{Name: name, Leader: "leader", Serving: true}}
}

func (l *pacedLoop) turn(m mail) {
	l.turns++
	if ticks := l.due(l.now, &m); ticks > 0 {
		l.ticks += ticks
		l.plan(l.now, &l.status)
	}
}

// pass lets time pass without mail.
func (l *pacedLoop) pass(d time.Duration) {
	end := l.now.Add(d)
	for !l.next().After(end) {
		l.now = l.next()
		l.turn(mail{})
	}
	l.now = end
}

func (l *pacedLoop) hearHeartbeats(count int) {
	for range count {
		l.pass(leaderRest)
		l.turn(mail{frames: []frame{{from: "leader"}}})
	}
}

func TestAnIdleNodeWakesOncePerHeartbeatAndLosesNoTick(t *testing.T) {
	leader, follower := newPacedLoop("leader"), newPacedLoop("follower")
	leader.pass(10*time.Second + member.TickInterval)
	follower.hearHeartbeats(50)
	for _, l := range []*pacedLoop{leader, follower} {
		if l.turns > 65 || l.ticks < 496 || l.ticks > 501 {
			t.Errorf("the %s took %d turns for %d ticks in 10 s", l.status.Name, l.turns, l.ticks)
		}
	}
}

func TestARestingFollowerWakesItsLoopOnlyForTheLeadersFrames(t *testing.T) {
	l := newPacedLoop("follower")
	l.hearHeartbeats(20)
	for from, want := range map[string]bool{"leader": false, "other": true} {
		if brief := l.isBrief(&mail{frames: []frame{{from: from}}}); brief != want {
			t.Errorf("a frame of the %s is brief: %t", from, brief)
		}
	}
}

func TestAFollowerTicksOnTimeBeforeItsElectionTimeout(t *testing.T) {
	l := newPacedLoop("follower")
	l.hearHeartbeats(20)
	if !l.resting() {
		t.Fatal("the follower does not rest")
	}
	before := l.ticks
	l.pass(20 * member.TickInterval)
	if l.resting() || l.ticks-before != 20 {
		t.Errorf("%d ticks in 400 ms of silence; resting: %t", l.ticks-before, l.resting())
	}
}

func TestWorkEndsARestAtOnce(t *testing.T) {
	for name, m := range map[string]mail{
		"client": {chunks: make([]arrived, 1)}, "write": {written: make([]written, 1)},
		"call": {calls: make([]func(), 1)}, "link": {frames: []frame{{link: &linkEvent{}}}},
	} {
		l := newPacedLoop("leader")
		l.pass(4 * member.TickInterval)
		if l.isBrief(&m) {
			t.Errorf("%s: a turn without ticks may take it", name)
		}
		if l.turn(m); l.ticks != 4 || l.next().Sub(l.now) != member.TickInterval {
			t.Errorf("%s: %d ticks, the next in %v", name, l.ticks, l.next().Sub(l.now))
		}
	}
}

func TestAPauseOfTheProcessIsNotCounted(t *testing.T) {
	for name, most := range map[string]int{"leader": 10, "follower": 1} { // this follower hears no leader, and is awake
		l := newPacedLoop(name)
		l.pass(time.Second)
		l.now, l.ticks = l.now.Add(time.Minute), 0
		if l.turn(mail{}); l.ticks != most || !l.next().After(l.now) {
			t.Errorf("the %s ran %d ticks after a pause", name, l.ticks)
		}
	}
}
