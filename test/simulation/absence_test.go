package simulation

import (
	"strings"
	"testing"

	"holdfast/test/tier"
)

// absence is a calm world in which a follower has been stopped.
type absence struct {
	*world
	t         *testing.T
	away      *host
	last      uint64 // of its log
	snapshots int
}

func beginAbsence(t *testing.T, kind topicKind, consumers int) *absence {
	w := calmWorld(t, 1, func(p *plan) {
		p.kinds, p.consumers, p.largest, p.window, p.checkpointBytes = []topicKind{kind}, consumers, 20_000, 8, 20_000
	})
	w.runUntil(20*second, func() bool { f := w.follower(); return w.now > 3*second && f != nil && w.voter(f) })
	a := &absence{world: w, t: t, away: w.follower()}
	w.listen = func(_ *host, line string) {
		if strings.Contains(line, "requesting snapshot") {
			a.snapshots++
		}
	}
	a.last = a.away.process.member.Store().Last()
	a.away.crash()
	return a
}

func (a *absence) holdBytes() int64 { return 16 * int64(a.plan.checkpointBytes) }

func (a *absence) await(what string, done func() bool) {
	a.t.Helper()
	if !a.runUntil(a.now+120*second, done) {
		a.t.Fatalf("not within two minutes: %s\n%s", what, a.standing())
	}
}

// grow waits until the leader has appended so many bytes.
func (a *absence) grow(bytes int64) {
	a.await("a leader", func() bool { return a.leader() != nil })
	store := a.leader().member.Store()
	counted := store.Last()
	a.await("the log grows", func() bool {
		for ; counted < store.Last(); counted++ {
			size, err := store.EntryBytes(counted + 1)
			if err != nil {
				a.t.Fatal(err)
			}
			bytes -= int64(size)
		}
		return bytes <= 0
	})
}

// restartOthers kills and starts both running members.
func (a *absence) restartOthers() {
	for _, h := range a.hosts {
		if h != a.away {
			h.crash()
			h.restart(0)
		}
	}
}

// keepers counts the running members that could send the absent one all that it lacks.
func (a *absence) keepers() (n int) {
	for _, h := range a.hosts {
		if h != a.away && h.process != nil && h.process.member.Store().First() <= a.last+1 {
			n++
		}
	}
	return n
}

// end starts the absent member, and waits until it has the log.
func (a *absence) end(last uint64) {
	a.away.restart(0)
	a.await("the member catches up", func() bool { return a.voter(a.away) && a.away.process.member.Store().Last() >= last })
}

func TestAbsentMemberCatchesUpInPlace(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	a := beginAbsence(t, plain, 0)
	a.grow(2 * a.holdBytes())
	a.restartOthers()
	a.grow(2 * a.holdBytes())
	if a.keepers() != 2 {
		t.Fatalf("%d of 2 members have kept the log", a.keepers())
	}
	leader, last := a.leader().host, a.leader().member.Store().Last()
	leader.crash() // so a follower has to send the log
	a.end(last)
	leader.restart(0)
	a.await("the horizons move again", func() bool { return a.voter(leader) && a.keepers() == 0 })
	if a.snapshots > 0 {
		t.Errorf("%d snapshots were requested", a.snapshots)
	}
}

// No session sees enough of the log to reach the limit by itself.
func TestLogForAnAbsentMemberIsBounded(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	defer reportViolation(t)
	a := beginAbsence(t, queue, 2)
	for round := 0; a.keepers() > 0; round++ {
		if round == 12 {
			t.Fatalf("%d members keep the log of a work queue at six times the limit", a.keepers())
		}
		a.restartOthers()
		a.grow(a.holdBytes() / 2)
	}
	if a.end(a.leader().member.Store().Last()); a.snapshots != 1 {
		t.Errorf("%d snapshots were requested", a.snapshots)
	}
}
