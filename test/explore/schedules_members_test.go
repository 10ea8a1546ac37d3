//go:build explore

package explore

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// relisting runs a script on a cluster whose list changes, with all clauses on. If a clause is
// named, it runs again with that clause off, and the script asserts what goes wrong then.
func relisting(t *testing.T, from, to, clause string, run func(s *script)) {
	t.Run("on", func(t *testing.T) {
		s := newScript(t, Changing(nil, from, to), true)
		run(s)
		s.spotless()
	})
	if clause != "" {
		t.Run("off", func(t *testing.T) { run(newScript(t, Changing([]string{clause}, from, to), false)) })
	}
}

// edit gives each of the nodes the list; both have one letter for each name.
func (s *script) edit(nodes, list string) {
	for _, name := range nodes {
		s.Edit(s.index(string(name)), s.set(list))
	}
}

// runUntil runs a fair schedule over the links that exist, and reports whether done came true.
func (s *script) runUntil(done func() bool) bool {
	random := rand.New(rand.NewPCG(1, 0))
	for range 300 {
		if done() {
			return true
		}
		s.live(random)
	}
	return false
}

func (s *script) idle() { s.runUntil(func() bool { return false }) }

// leading is the first of the nodes that leads with contact to its quorum, or "".
func (s *script) leading(nodes string) string {
	for _, name := range nodes {
		if status, _ := s.node(string(name)).raft(); status.Ready && status.InContact {
			return string(name)
		}
	}
	return ""
}

func (s *script) members(name string) string { return strings.Join(s.node(name).replica.Members(), "") }

// reach runs until one of the nodes leads, and has committed that these are the members.
func (s *script) reach(nodes, members string) string {
	s.t.Helper()
	s.must(s.runUntil(func() bool {
		leader := s.leading(nodes)
		return leader != "" && s.members(leader) == members && !s.node(leader).replica.Local().ChangePending
	}), "none of %s leads the members %s", nodes, members)
	return s.leading(nodes)
}

// acknowledges reports whether one of the nodes leads and acknowledges a write.
func (s *script) acknowledges(nodes string) bool {
	before := len(s.judge.acked)
	leader := s.leading(nodes)
	return leader != "" && s.Propose(s.index(leader)) && s.runUntil(func() bool { return len(s.judge.acked) > before })
}

// The file of one voter, and those of two blank nodes, change nothing.
func TestM1OneFileChangesNothing(t *testing.T) {
	relisting(t, "abc", "abcde", "agreement", func(s *script) {
		leader := s.reach("abc", "abc")
		s.edit(leader, "abcde")
		changed := s.runUntil(func() bool { return s.members(leader) != "abc" })
		s.must(changed != s.on, "the members are %s", s.members(leader))
		s.must(s.foundings() == 0, "the blank nodes have founded")
	})
}

// Two blank nodes with the new list meet a wiped member with another list, while the cluster works
// without that member.
func TestM2BlankNodesWithAnotherList(t *testing.T) {
	relisting(t, "cde", "abc", "same-list", func(s *script) {
		s.isolate("d", "e")
		s.edit("c", "abcde")
		s.wipe("c")
		s.idle()
		s.must(s.acknowledges("abc") != s.on, "the blank nodes serve: %v", !s.on)
		s.must(s.acknowledges("de"), "d and e do not serve")
	})
}

// The files are edited back and two stores are wiped, while only the new members hold a write.
func TestM3EditedBackAndWiped(t *testing.T) {
	relisting(t, "abc", "abcde", "former-members", func(s *script) {
		s.edit("abc", "abcde")
		s.reach("abc", "abcde")
		s.idle()
		s.isolate("c")
		s.reach("abde", "abcde")
		s.must(s.acknowledges("abde"), "no write is acknowledged")
		s.isolate("d", "e")
		s.edit("abc", "abc")
		s.wipe("a", "b")
		s.restart("c")
		s.heal("a", "b", "c")
		s.idle()
		s.must(s.Fired("S2") != s.on, "S2 fires: %v", s.Fired("S2"))
		if s.on {
			s.must(strings.Contains(s.node("c").replica.View().Waiting, "add d and e to the member list"), "c says: %s", s.node("c").replica.View().Waiting)
			s.must(s.recovers(), "no recovery")
		}
	})
}

// As M3, but the survivor was off during the whole change. Only their hellos tell of the new members.
func TestM4SurvivorMissedTheChange(t *testing.T) {
	relisting(t, "abc", "abcde", "outsiders", func(s *script) {
		s.kill(s.index("c"))
		s.edit("ab", "abcde")
		s.reach("ab", "abcde")
		s.must(s.acknowledges("abde"), "no write is acknowledged")
		s.kill(s.index("a"))
		s.kill(s.index("b"))
		s.edit("ab", "abc")
		s.wipe("a", "b")
		s.start(s.index("c"))
		s.from("d", "c")
		s.idle()
		s.must((s.foundings() == 0) == s.on, "%d foundings", s.foundings())
	})
}

// Two removed members come back with their old files, first with their stores and then without.
func TestM5RemovedMembersComeBack(t *testing.T) {
	relisting(t, "abcde", "abc", "", func(s *script) {
		s.isolate("d", "e")
		s.edit("abc", "abc")
		s.reach("abc", "abc")
		s.linkAgain()
		for _, back := range []func(){func() { s.restart("d"); s.restart("e") }, func() { s.wipe("d", "e") }} {
			back()
			s.idle()
			s.must(s.leading("de") == "" && s.foundings() == 0, "the removed members lead or found")
			s.must(s.reach("abc", "abc") != "" && s.acknowledges("abc"), "the cluster does not serve")
		}
	})
}

// The leader dies after each single step of a change, and its successor finishes the change.
func TestM6LeaderDiesHalfWay(t *testing.T) {
	for _, change := range [][2]string{{"abc", "abcde"}, {"abcde", "abc"}, {"abc", "abd"}} {
		relisting(t, change[0], change[1], "", func(s *script) {
			s.must(s.acknowledges(change[0]), "no write is acknowledged")
			s.edit(change[0], change[1])
			for members := change[0]; members != change[1]; {
				var leader string
				s.must(s.runUntil(func() bool {
					leader = s.leading(strings.Join(s.names, ""))
					return leader != "" && s.members(leader) != members
				}), "the change stops at %s", members)
				members = s.members(leader)
				s.restart(leader)
			}
			s.recoverInPlace()
			s.must(s.acknowledges(change[1]), "the cluster does not serve")
		})
	}
}

// A dead member never reloads. It stays a member until its successor votes, and then nobody needs it.
func TestM7DeadMemberIsReplaced(t *testing.T) {
	relisting(t, "abc", "abd", "", func(s *script) {
		s.kill(s.index("c"))
		s.kill(s.index("d"))
		s.edit("ab", "abd")
		s.idle()
		s.must(s.members(s.leading("ab")) == "abc" && s.acknowledges("ab"), "the cluster does not wait for d, or does not serve")
		s.start(s.index("d"))
		s.reach("abd", "abd")
		s.kill(s.index("a"))
		s.reach("bd", "abd")
		s.must(s.acknowledges("bd"), "b and d do not serve")
	})
}

// A change is half done when the files are edited back, and a removed member is listed again later.
func TestM8ChangesAreTakenBack(t *testing.T) {
	relisting(t, "abc", "abcde", "", func(s *script) {
		s.kill(s.index("e"))
		for _, step := range [][2]string{{"abcde", "abcd"}, {"abc", "abc"}, {"abcde", "abcd"}} {
			s.edit("abc", step[0])
			s.reach("abcd", step[1])
			s.must(s.acknowledges("abcd"), "the members %s do not serve", step[1])
		}
	})
}

// A node that has run alone gets the list of a working cluster. It stops acknowledging, and joins
// after a discard.
func TestM9StrayNodeGetsTheList(t *testing.T) {
	relisting(t, "abc", "abcd", "", func(s *script) {
		s.edit("d", "d")
		s.reach("d", "d")
		s.must(s.acknowledges("d"), "d does not serve alone")
		s.judge.founds, s.judge.acked = nil, nil // two clusters so far
		s.edit("abcd", "abcd")
		s.idle()
		s.must(!s.acknowledges("d") && s.alarmed("d", "two lineages"), "d serves beside the cluster, or raises no alarm")
		s.must(s.acknowledges("abc"), "the cluster does not serve")
		s.must(s.Discard(s.index("d")), "d cannot be discarded")
		s.reach("abc", "abcd")
	})
}
