//go:build explore

package explore

import (
	"slices"
	"strings"
	"testing"

	"holdfast/protocol"
)

func recordedABC(rules []string) *World { return formedABC(rules).KeepRecords() }

// founds reports whether a fair schedule leads to another founding.
func (s *script) founds() bool {
	before := s.foundings()
	s.linkAgain()
	return s.runUntil(func() bool { return s.foundings() > before })
}

func (s *script) wantWaiting(name, reason string) {
	s.t.Helper()
	waiting := s.node(name).replica.View().Waiting
	s.must(strings.Contains(waiting, reason), "%s says %q", name, waiting)
}

// reboot lets the site return from its archives, which raises its epoch.
func (s *script) reboot() {
	s.Blackout(true)
	s.recoverInPlace()
}

// restoreAt is the restore by hand.
func (s *script) restoreAt(name string) {
	s.each("abc", s.loseStore)
	s.Restore(s.index(name))
	s.each(strings.ReplaceAll("abc", name, ""), s.start)
}

// The power fails before the restored store has founded anything. Only a knows of the restore.
func TestA10PowerFailsAfterARestore(t *testing.T) {
	for _, holders := range []string{"a", "c", "abc"} {
		onAndOff(t, recordedABC, []string{"left"}, "record", func(s *script) {
			kept := s.served()
			s.Backup(s.index("a"))
			undone := s.served()
			s.archive(holders)
			s.restoreAt("a")
			s.Blackout(false)
			if s.founds() {
				return
			}
			s.wantWaiting(holders[:1], "repeat the restore")
			s.restoreAt("b")
			s.recoverInPlace()
			s.must(s.keeps(kept) && !s.keeps(undone), "the restore has not won")
		})
	}
}

// As A10, but the operator has forgotten the store of c.
func TestA11LeftStoreNeedsAnOperator(t *testing.T) {
	onAndOff(t, recordedABC, []string{"left"}, "record", func(s *script) {
		s.served()
		s.Backup(s.index("a"))
		later := s.served()
		s.Restore(s.index("a"))
		s.wipe("a", "b")
		if s.founds() {
			return
		}
		s.wantWaiting("b", "`holdfast found` on c")
		s.order("c")
		s.recoverInPlace()
		s.must(s.keeps(later), "the operator's choice has not won")
	})
}

// Some archives stay as they were before a restore, with a lineage that the backup lacks.
func TestA12AbandonedArchivesLose(t *testing.T) {
	for _, current := range []string{"ab", "bc", "a", "c"} {
		s := newScript(t, recordedABC(nil), true)
		s.served()
		s.Backup(s.index("a"))
		for range 3 {
			s.reboot()
		}
		undone := s.served()
		s.archive("abc")
		s.restoreAt("a")
		s.recoverInPlace()
		kept := s.served()
		s.archive(current)
		s.Blackout(false)
		s.recoverInPlace()
		s.must(s.keeps(kept) && !s.keeps(undone), "%s: the abandoned state has won", current)
		s.spotless()
	}
}

// The stores of a and b are lost, and that of c is out of sight.
func TestA13HiddenStoreIsNoEmptySite(t *testing.T) {
	for _, hidden := range []string{"a", "c"} {
		onAndOff(t, recordedABC, []string{"archive-doubt"}, "record", func(s *script) {
			kept := s.served()
			s.Hide(s.index(hidden))
			s.each(strings.ReplaceAll("abc", hidden, ""), s.Wipe)
			if s.founds() {
				return
			}
			s.Return(s.index(hidden))
			s.recoverInPlace()
			s.must(s.keeps(kept), "the store has not won")
		})
	}
}

// A record stops nothing but an empty founding, and that only if the data may be elsewhere.
func TestA14RecordIsNoVote(t *testing.T) {
	s := newScript(t, recordedABC(nil), true)
	kept := s.served()
	s.Spoil(s.index("b"), false)
	for _, lost := range []string{"", "a", "ab"} { // c meets a leader, a survivor, and an archive
		s.archive("a")
		s.Hide(s.index("c"))
		s.each(lost, s.Wipe)
		s.recoverInPlace()
		s.must(s.keeps(kept), "without the stores of %q, the write is lost", lost)
	}
	s.Rot(s.index("a"), true)
	s.Blackout(false)
	s.recoverInPlace()
	s.spotless()
}

// The site starts empty while c is away with its archive. Only the record of a says that the new cluster is the later one.
func TestA15RecordsKeepEpochsRising(t *testing.T) {
	onAndOff(t, recordedABC, []string{"recorded-epoch"}, "archive", func(s *script) {
		s.beginEmptyWithoutC()
		s.archive("a")
		s.Spoil(s.index("b"), true)
		s.Blackout(false)
		s.recoverInPlace()
	})
}

// The archive of an earlier cluster has a higher epoch than the surviving store.
func TestA16UnrelatedArchiveYieldsToAStore(t *testing.T) {
	for _, off := range [][]string{nil, {"archive-ancestry"}} {
		s := newScript(t, formedABC(off), off == nil)
		s.beginEmptyWithoutC()
		s.wipe("a")
		s.start(s.index("c"))
		s.must(s.founds() == (off == nil), "with %v switched off, the outcome is wrong", off)
		s.spotless()
	}
}

// The deposed leader's store is longer than the archive, but its last entries were never committed.
func TestA17ArchiveRanksByTermFirst(t *testing.T) {
	s := newScript(t, formedABC(nil), true)
	s.served()
	s.isolate("a")
	for range 5 {
		s.Propose(s.index("a"))
	}
	s.elect("b", "c")
	kept := s.write("b", "c")
	s.archive("b")
	s.must(s.node("a").store.Last() > kept.Index, "the store is not longer")
	s.restart("a")
	s.wipe("b", "c")
	s.heal("a", "b", "c")
	s.recoverInPlace()
	s.must(s.keeps(kept), "the store has won")
	s.spotless()
}

// The others go on without c in a new lineage, and then lose their stores. The store of c has granted nothing.
func TestA18ArchiveOfALaterLineageWins(t *testing.T) {
	s := newScript(t, recordedABC(nil), true)
	s.served()
	s.kill(s.index("c"))
	s.wipe("b")
	s.talk("a", "b")
	s.order("a", "c")
	s.idle()
	s.must(s.acknowledges("ab"), "a and b do not serve")
	later := protocol.Attempt(s.node("a").store.identity.Lineage)
	s.each("ab", func(i int) { s.Shutdown(i) })
	s.each("abc", s.start)
	s.recoverInPlace()
	foundings, _ := s.node("c").store.foundings()
	s.must(slices.ContainsFunc(foundings, func(f protocol.Founding) bool { return f.Attempt == later }), "the store has won")
	s.spotless()
}

// drill restores a backup, lets that cluster serve, and stops it. Each member keeps its old store aside.
func (s *script) drill() (before, during protocol.Entry) {
	s.served()
	s.Backup(s.index("a"))
	before = s.served()
	var old []store
	s.each("abc", func(i int) { old = append(old, *s.nodes[i].store) })
	s.restoreAt("a")
	s.recoverInPlace()
	during = s.served()
	s.archive("abc")
	s.each("abc", func(i int) {
		s.loseStore(i)
		s.nodes[i].aside = &old[i]
	})
	return before, during
}

// undoDrill puts the old stores back. The operator thereby breaks S1, which says that an older lineage never commits again.
func (s *script) undoDrill(nodes string) {
	s.each(nodes, func(i int) { s.Return(i) })
	s.linkAgain()
	s.idle()
	s.must(s.acknowledges(nodes), "%s do not serve", nodes)
}

// The old stores return after a drill. One member stays off, so its record and its archive still have the drill.
func TestA19MemberThatMissedTheUndoingHasNoVeto(t *testing.T) {
	for _, present := range []string{"ab", "bc"} {
		for _, off := range [][]string{nil, {"missed-return"}} {
			s := newScript(t, recordedABC(off), off == nil)
			before, during := s.drill()
			s.undoDrill(present)
			s.archive(present)
			s.Blackout(false)
			s.must(s.founds() == (off == nil), "%s: with %v switched off, the outcome is wrong", present, off)
			if off == nil {
				s.recoverInPlace()
				s.must(s.keeps(before) && !s.keeps(during), "%s: the drill has won", present)
				s.spotless("S1")
			}
		}
	}
}

// As A19, but the power fails before any archive has the old lineage again.
func TestA20UndoneRestoreNeverReturns(t *testing.T) {
	for _, off := range [][]string{nil, {"left"}} {
		s := newScript(t, recordedABC(off), off == nil)
		s.drill()
		s.undoDrill("ab")
		s.Blackout(false)
		s.must(s.founds() == (off != nil), "with %v switched off, the outcome is wrong", off)
		if off == nil {
			s.wantWaiting("a", "an operator has left")
			s.spotless("S1")
		}
	}
}
