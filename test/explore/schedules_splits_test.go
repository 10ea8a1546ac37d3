//go:build explore

package explore

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// onAndOff runs a script with all clauses on, where no check may fire, and with the clauses off, where
// the named check must.
func onAndOff(t *testing.T, start func(rules []string) *World, off []string, check string, run func(s *script)) {
	t.Run("on", func(t *testing.T) {
		s := newScript(t, start(nil), true)
		run(s)
		s.spotless()
	})
	t.Run("off", func(t *testing.T) {
		s := newScript(t, start(off), false)
		run(s)
		s.must(s.Fired(check), "%s does not fire", check)
	})
}

func operatedABC(to string) func([]string) *World {
	return func(rules []string) *World { return Operated(rules, "abc", to) }
}

// checkSplit records the result of the check for two groups that serve.
func (s *script) checkSplit() {
	if why := s.Split(1); why != "" {
		s.judge.fault(s.World, "split", "%s", why)
	}
}

// mingle is idle for nodes that refuse each other, and so have to dial again.
func (s *script) mingle() { s.meet(rand.New(rand.NewPCG(1, 0)), meetingRounds) }

func (s *script) each(nodes string, act func(i int)) {
	for _, name := range nodes {
		act(s.index(string(name)))
	}
}

// restoredTwice restores one backup on a and b. a founds, and serves with c, while b cannot receive
// the snapshot.
func (s *script) restoredTwice() {
	s.must(s.acknowledges("abc") && s.Backup(s.index(s.leading("abc"))), "no backup")
	s.each("abc", s.kill)
	s.wipe("c")
	s.each("ab", func(i int) { s.Restore(i) })
	s.parked["b"] = true
	for range 20 {
		s.talk("a", "b", "c")
		s.beat("a")
	}
	s.kill(s.index("b"))
	s.must(s.node("b").store.frozen() && s.acknowledges("ac"), "b has not granted, or a and c do not serve")
}

// A restored store has granted the first founding, and is the only survivor of the restored cluster.
func TestM10RestoredStoreOutlivesItsCluster(t *testing.T) {
	onAndOff(t, operatedABC("abc"), []string{"spent-grant"}, "report", func(s *script) {
		s.restoredTwice()
		before := s.foundings()
		s.wipe("a", "c")
		s.start(s.index("b"))
		s.idle()
		if s.on {
			waiting := s.node("b").replica.View().Waiting
			s.must(s.foundings() == before && strings.Contains(waiting, "a majority has lost its state (a and c)"), "b says: %s", waiting)
			s.order("b")
			s.recoverInPlace()
			foundings := s.node("b").replica.Local().Foundings
			s.must(foundings[len(foundings)-1].Loss.Held == "a,c", "the loss is %+v", foundings[len(foundings)-1].Loss)
		}
	})
}

// leftBehind lets a found alone while b and c are off, and acknowledge a write.
func (s *script) leftBehind() {
	s.must(s.acknowledges("abc"), "no write is acknowledged")
	s.idle()
	s.each("bc", s.kill)
	s.edit("a", "a")
	s.idle()
	s.order("a", "b", "c")
	s.reach("a", "a")
	s.must(s.acknowledges("a"), "a does not serve alone")
}

// The members that were named absent return. They stop, and nothing calls for an alarm.
func TestM11AbsentMembersReachTheirSuccessor(t *testing.T) {
	onAndOff(t, operatedABC("a"), []string{"visitors"}, "split", func(s *script) {
		s.leftBehind()
		s.each("bc", s.start)
		s.checkSplit()
		if s.mingle(); s.on {
			s.must(s.node("b").store.frozen() && s.node("c").store.frozen() && s.acknowledges("a"), "b and c are not frozen, or a does not serve")
			s.must(!s.alarmed("a", "") && !s.alarmed("b", "") && !s.alarmed("c", ""), "there is an alarm")
			s.must(s.recovers(), "no recovery")
		}
	})
}

// As M11, but they acknowledge a write before they reach the successor. They stop and keep that write,
// also when the successor is out of reach again. They go on once its store is moved away.
func TestM12AbsentMembersServedMeanwhile(t *testing.T) {
	onAndOff(t, operatedABC("a"), []string{"halt"}, "split", func(s *script) {
		s.leftBehind()
		s.isolate("a")
		s.each("bc", s.start)
		s.reach("bc", "abc")
		s.must(s.acknowledges("bc"), "b and c do not serve")
		s.spotless("S1") // the price of a wrong override
		s.judge.faults = nil
		s.linkAgain()
		s.checkSplit()
		if s.mingle(); !s.on {
			return
		}
		s.must(s.alarmed("a", "may have acknowledged") && s.alarmed("b", "stopped serving") && s.alarmed("c", "stopped serving"), "an alarm is missing")
		s.must(s.recovers(), "no recovery")
		s.kill(s.index("a"))
		s.idle()
		s.must(s.leading("bc") == "" && !s.node("b").store.frozen(), "b and c serve again, or are frozen")
		s.edit("a", "abc")
		s.wipe("a")
		s.reach("bc", "abc")
	})
}

// A node that runs alone has the list of a working cluster, and only one follower lists it.
func TestM13OneFollowerListsAStrayNode(t *testing.T) {
	onAndOff(t, operatedABC("abcd"), []string{"visitors", "followed-rival"}, "split", func(s *script) {
		s.edit("d", "d")
		s.reach("d", "d")
		s.judge.founds = nil // two clusters so far
		follower := strings.Replace("abc", s.reach("abc", "abc"), "", 1)[:1]
		s.edit("d"+follower, "abcd")
		s.checkSplit()
		s.mingle()
		s.must(s.acknowledges("d") != s.on && s.acknowledges("abc"), "d serves: %v", !s.on)
		s.must(!s.node(follower).replica.Follows(s.node("d").store.identity.Lineage), "the follower would forward to d")
	})
}

// The first node that has the new list loses its store, and cannot reach the members that leave.
func TestM14BlankNodeWaitsForLeavingMembers(t *testing.T) {
	for _, to := range []string{"a", "ade"} {
		onAndOff(t, func(rules []string) *World { return Retiring(rules, "abc", to) }, []string{"leaving"}, "S2", func(s *script) {
			s.must(s.acknowledges("abc"), "no write is acknowledged")
			s.isolate("b", "c")
			s.kill(s.index("a"))
			s.edit("a", to)
			s.wipe("a")
			if s.idle(); !s.on {
				return
			}
			waiting := s.node("a").replica.View().Waiting
			s.must(s.foundings() == 0 && strings.Contains(waiting, "b (is leaving"), "a says: %s", waiting)
			s.linkAgain()
			s.reach("bc", "abc")
			s.edit("bc", to)
			s.reach(to, to)
		})
	}
}

// The log does not record the members, as in a cluster that the first release founded. Two members
// restart with a list whose new node does not run.
func TestM15ReplacementWithoutRecordedMembers(t *testing.T) {
	start := func(rules []string) *World {
		w := Formed(rules, "a", "b", "c", "d")
		for i := range w.nodes {
			w.kill(i)
			w.nodes[i].file = w.set("abd")
		}
		w.nodes[2].file, w.goal = w.set("abc"), w.set("abd")
		return w
	}
	onAndOff(t, start, []string{"voters-as-members"}, "replace", func(s *script) {
		s.each("abc", s.start)
		if s.idle(); !s.on {
			return
		}
		s.must(s.members(s.leading("abc")) == "abc" && s.acknowledges("abc"), "c has left, or the cluster does not serve")
		s.start(s.index("d"))
		s.linkAgain()
		s.reach("abd", "abd")
	})
}

// The power fails after every file has the new list, and before the change has begun.
func TestM16PowerFailsDuringAChange(t *testing.T) {
	for _, to := range []string{"a", "ade"} {
		relisting(t, "abc", to, "", func(s *script) {
			s.each("abc", s.kill)
			s.edit("abc", to)
			s.each("abc", s.start)
			s.reach(to, to)
			s.must(s.acknowledges(to), "the cluster does not serve")
		})
	}
}

// A member of three, and a single node, get another name.
func TestM17Rename(t *testing.T) {
	for _, change := range [][2]string{{"abc", "bcd"}, {"a", "d"}} {
		relisting(t, change[0], change[0]+"d", "", func(s *script) {
			s.must(s.acknowledges(change[0]), "no write is acknowledged")
			s.must(s.Rename(s.index("a"), s.index("d")), "a cannot be renamed")
			s.edit(change[1], change[1])
			s.reach(change[1], change[1])
			s.must(s.acknowledges(change[1]) && s.foundings() == 0, "the cluster does not serve, or was founded anew")
		})
	}
}

// The random walks through the operator's actions find the missing clauses by themselves.
func TestSearchFindsFaultsOfOperatorActions(t *testing.T) {
	for clause, check := range map[string]string{"visitors": "split", "halt": "split", "leaving": "S2"} {
		t.Run(clause, func(t *testing.T) {
			starts := map[uint64]*World{}
			for seed := range uint64(600) {
				start, s := operated([]string{clause}, starts, seed)
				if f := s.Walk(start, seed, 200); f != nil && f.Check == check {
					t.Logf("seed %d: %s", seed, f.What)
					return
				}
			}
			t.Errorf("%s is not found", check)
		})
	}
}
