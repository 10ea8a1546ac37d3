//go:build explore

package explore

import "testing"

// removalClauses are the clauses that release 0.3 lacks.
var removalClauses = []string{"secession", "disown", "departed"}

// secede lets c found a lineage alone.
func (s *script) secede(without ...string) {
	s.edit("c", "c")
	s.idle()
	s.order("c", without...)
	s.reach("c", "c")
	s.mingle()
}

// d has replaced c, and c founds alone. The clauses of either side are enough, so the other side may run
// release 0.3.
func TestM18RemovedMemberFoundsAlone(t *testing.T) {
	for name, off := range map[string][]string{"on": nil, "old founder": {"secession"}, "old cluster": {"disown", "departed"}, "off": removalClauses} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, replaced(t, off), name != "off")
			if s.secede("a", "b", "d"); !s.on {
				s.must(s.Fired("removed") && !s.acknowledges("abd"), "the cluster has not stopped")
				return
			}
			s.must(s.acknowledges("abd"), "the cluster does not serve")
			if off == nil {
				s.must(s.alarmed("a", "c is no longer a member") && s.alarmed("c", "second cluster"), "an alarm is missing")
				s.checkSplit()
			}
			s.each("abd", s.kill)
			s.each("abd", s.start)
			s.mingle()
			s.must(s.acknowledges("abd"), "the cluster does not serve after a restart")
			s.must(s.recovers(), "no recovery")
			s.spotless()
		})
	}
}

// b and c have both missed the removal of c, so b takes the lineage of c for a successor. b halts, and
// also freezes unless it has a write that c lacks. It votes again once it reaches its cluster.
func TestM19FollowerMissedTheRemoval(t *testing.T) {
	for clause, laterWrite := range map[string]bool{"departed": false, "disown": true} {
		for _, off := range [][]string{nil, {clause}} {
			s := newScript(t, Retiring(off, "abcde", "abde"), off == nil)
			s.idle()
			if s.isolate("c"); laterWrite {
				s.reach("abde", "abcde")
				s.must(s.acknowledges("abde"), "no write is acknowledged")
				s.idle()
			}
			s.isolate("b")
			s.edit("abde", "abde")
			s.reach("ade", "abde")
			s.heal("b", "c")
			s.secede("a", "b", "d", "e")
			lineage := s.node("b").store.identity.Lineage
			s.must(!s.node("b").replica.Follows(lineage) && s.node("b").store.frozen() != laterWrite, "b has not stopped")

			s.heal("a", "c", "d", "e")
			s.mingle()
			s.linkAgain()
			s.mingle()
			s.kill(s.index("e"))
			s.mingle()
			s.must(s.acknowledges("abd") == s.on, "with %v off, b votes: %v", off, !s.on)
			s.spotless()
		}
	}
}

// A member founds alone and is then replaced. Its lineage is still a successor, although it has none of
// the old members.
func TestM20SuccessorOutlivesItsFounder(t *testing.T) {
	s := newScript(t, Operated(nil, "abc", "ad"), true)
	s.leftBehind()
	for _, list := range []string{"ad", "d"} {
		s.edit("ad", list)
		s.mingle()
		s.reach(list, list)
	}
	s.kill(s.index("a"))
	s.edit("bc", "bcd")
	s.each("bc", s.start)
	s.mingle()
	s.must(!s.acknowledges("bc") && s.acknowledges("d"), "b and c serve, or d does not")
	s.spotless()
}

// As M18, but c keeps the old list, and so offers snapshots. No store is asked to give itself up.
func TestM21RemovedMemberOffersItsLineage(t *testing.T) {
	for _, off := range [][]string{nil, {"departed"}} {
		s := newScript(t, replaced(t, off), off == nil)
		s.edit("c", "abc")
		s.order("c", "a", "b", "d")
		s.mingle()
		s.must(s.acknowledges("abd"), "the cluster does not serve")
		for _, name := range []string{"a", "b"} {
			s.must(s.alarmed(name, "holdfast discard") != s.on, "with %v off, %s has the alarms %v", off, name, s.node(name).replica.View().Alarms)
		}
		s.spotless()
	}
}

func TestSearchFindsRemovedMemberThatStopsTheCluster(t *testing.T) {
	start := replaced(t, removalClauses)
	for seed := range uint64(48) {
		s := afterRemoval(seed)
		if f := s.Walk(start, seed, 200); f != nil && f.Check == "removed" {
			return
		}
	}
	t.Error("no walk finds it")
}
