//go:build explore

package explore

import (
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"holdfast/mesh"
	"holdfast/protocol"
)

func formedABC(rules []string) *World { return Formed(rules, "a", "b", "c") }

// served lets the leader acknowledge a write, which every member then applies.
func (s *script) served() protocol.Entry {
	s.t.Helper()
	leader := s.leading("abc")
	e := s.write(leader, strings.Split(strings.ReplaceAll("abc", leader, ""), "")...)
	s.beat(leader)
	s.talk("a", "b", "c")
	return e
}

func (s *script) archive(nodes string) { s.each(nodes, func(i int) { s.Archive(i) }) }

// founding returns the last founding of the recovered cluster.
func (s *script) founding() protocol.Founding {
	foundings, _ := s.node("a").store.foundings()
	return foundings[len(foundings)-1]
}

func (s *script) keeps(e protocol.Entry) bool { return s.node(s.leading("abc")).store.holds(&e) }

// The members stop one after the other, and the others go on writing for as long as they can.
func TestA1OrderlyStopLosesNothing(t *testing.T) {
	for _, order := range []string{"abc", "acb", "bac", "bca", "cab", "cba"} {
		s := newScript(t, formedABC(nil), true)
		s.served()
		for k, name := range order {
			s.Shutdown(s.index(string(name)))
			rest := strings.Split(order[k+1:], "")
			if len(rest) == 2 && name == 'a' {
				s.elect(rest[0], rest[1])
			}
			for _, other := range rest {
				s.Propose(s.index(other))
				s.talk(rest...)
			}
		}
		s.each("abc", s.start)
		s.recoverInPlace()
		f := s.founding()
		s.must(len(s.judge.acked) >= 2 && f.FromArchive && f.Loss == protocol.Loss{}, "%s: %s", order, mesh.Account(f))
		s.spotless()
	}
}

// After a power failure the newest archive wins. If it is corrupt or missing, the next one does.
func TestA2TheNewestReadableArchiveWins(t *testing.T) {
	for _, test := range []struct {
		corrupt, missing, founder string
		kept                      int
	}{{founder: "c", kept: 3}, {corrupt: "cc", founder: "b", kept: 2}, {corrupt: "cc", missing: "b", founder: "a", kept: 1}} {
		s := newScript(t, formedABC(nil), true)
		var writes []protocol.Entry
		for _, name := range "abc-" {
			writes = append(writes, s.served())
			s.archive(strings.Trim(string(name), "-"))
		}
		s.each(test.corrupt, func(i int) { s.Rot(i, false) })
		s.each(test.missing, func(i int) { s.Rot(i, true) })
		s.Blackout(false)
		s.recoverInPlace()
		f := s.founding()
		s.must(f.Voter.Name == test.founder && f.Loss.Held == "a,b,c" && f.ArchiveDate == int64(test.kept), "%+v: %s", test, mesh.Account(f))
		s.must(s.keeps(writes[test.kept-1]) && !s.keeps(writes[test.kept]), "%+v: other writes are kept", test)
		s.spotless()
	}
}

// c keeps its store while the others go on, and then lose theirs. A loss is reported unless they stop in order.
func TestA3ANewerArchiveWinsOverAStore(t *testing.T) {
	for _, orderly := range []bool{false, true} {
		onAndOff(t, formedABC, []string{"archive-ahead"}, "archive", func(s *script) {
			s.served()
			s.isolate("c")
			kept := s.write("a", "b")
			s.archive("a")
			if orderly {
				s.each("ab", func(i int) { s.Shutdown(i) })
			}
			s.wipe("a", "b")
			s.heal("a", "b", "c")
			s.recoverInPlace()
			f := s.founding()
			s.must(!s.on || (s.keeps(kept) && orderly == (f.Loss == protocol.Loss{})), "%s", mesh.Account(f))
		})
	}
}

// The leader acknowledges a write and restarts. Nobody has applied that write when all members stop in order.
func TestA4OrderlyStopAfterACrash(t *testing.T) {
	onAndOff(t, formedABC, []string{"stop-covers"}, "report", func(s *script) {
		s.served()
		s.Compact(s.index("a"), false)
		s.must(s.Propose(s.index("a")), "a takes no write")
		s.from("a", "b")
		s.from("b", "a")
		s.must(len(s.judge.acked) == 2, "the write is not acknowledged")
		s.each("bc", func(i int) { s.Shutdown(i) })
		s.restart("a")
		s.Shutdown(s.index("a"))
		s.each("abc", s.start)
		s.recoverInPlace()
	})
}

// beginEmptyWithoutC lets a and b lose their archives and begin an empty cluster. c is away, with an archive of epoch 2.
func (s *script) beginEmptyWithoutC() {
	s.archive("a")
	s.Blackout(false)
	s.recoverInPlace()
	s.served()
	s.Shutdown(s.index("c"))
	s.Rot(s.index("a"), true)
	s.each("ab", s.loseStore)
	s.each("ab", s.start)
	s.talk("a", "b")
	s.order("a", "c")
	s.idle()
	s.must(s.acknowledges("ab"), "a and b do not serve")
}

// The members have no records, so the archive of the earlier cluster has the higher epoch.
func TestA5ArchiveOfAnEarlierCluster(t *testing.T) {
	onAndOff(t, formedABC, []string{"served-last"}, "archive", func(s *script) {
		s.beginEmptyWithoutC()
		s.archive("ab")
		s.Blackout(false)
		s.recoverInPlace()
	})
}

// An operator's founding without a member also continues an archive.
func TestA6FoundingWithoutAMemberUsesTheArchive(t *testing.T) {
	s := newScript(t, formedABC(nil), true)
	kept := s.served()
	s.archive("b")
	s.Blackout(false)
	s.kill(s.index("c"))
	s.talk("a", "b")
	s.must(s.Found(s.index("a"), 1<<2) != nil, "a may found an empty cluster")
	s.order("b", "c")
	s.must(s.runUntil(func() bool { return s.node("a").store.holds(&kept) }), "the archive is not restored")
	s.spotless()
}

// After a blackout, the disks of the archives are late. Neither the founder nor another member agrees to an empty cluster.
func TestA7MissingDiskIsNoEmptyArchive(t *testing.T) {
	for _, holder := range []string{"a", "c"} {
		onAndOff(t, formedABC, []string{"archive-doubt"}, "archive", func(s *script) {
			kept := s.served()
			s.archive(holder)
			s.Mount(s.index(holder), false)
			s.Blackout(false)
			if s.runUntil(func() bool { return !s.node("a").store.identity.Lineage.Blank() }) {
				return
			}
			s.Mount(s.index(holder), true)
			s.recoverInPlace()
			s.must(s.keeps(kept), "the archive is not restored")
		})
	}
}

// spareArchive is that of a namesake with another secret. It has the highest epoch and the latest date.
func spareArchive(t *testing.T) archive {
	namesake := newScript(t, formedABC(nil), true)
	namesake.archive("a")
	namesake.Blackout(false)
	namesake.recoverInPlace()
	namesake.served()
	namesake.archive("c")
	spare := namesake.node("c").archive
	spare.foreign, spare.entries = true, slices.Clone(spare.entries)
	for i := range spare.entries {
		e := &spare.entries[i]
		e.Lineage.ID += 1000
		if f, err := protocol.DecodeFounding(e.Data, e.Index); e.Kind == protocol.KindFound && err == nil {
			f.Attempt = protocol.Attempt(e.Lineage)
			e.Data = protocol.AppendFounding(nil, f)
		}
	}
	return spare
}

// The spare does not win, also while the disk of the site's archive is late.
func TestA8ArchiveWithAnotherSecretComesLast(t *testing.T) {
	for _, isLate := range []bool{false, true} {
		s := newScript(t, formedABC(nil), true)
		kept := s.served()
		s.archive("a")
		s.own(s.index("c")).archive = spareArchive(t)
		s.Mount(s.index("a"), !isLate)
		s.Blackout(false)
		if isLate {
			s.must(!s.runUntil(func() bool { return !s.node("c").store.identity.Lineage.Blank() }), "the spare has founded")
			s.Mount(s.index("a"), true)
		}
		s.recoverInPlace()
		s.must(s.keeps(kept), "the spare has won")
		s.spotless()
	}
}

// Nothing of the only archive can be read. The members wait until an operator has moved it away.
func TestA9CorruptArchiveIsNoEmptyArchive(t *testing.T) {
	for _, holder := range []string{"a", "c"} {
		s := newScript(t, formedABC(nil), true)
		s.served()
		s.archive(holder)
		for s.Rot(s.index(holder), false) {
		}
		s.Blackout(false)
		s.must(!s.runUntil(func() bool { return !s.node("a").store.identity.Lineage.Blank() }), "an empty cluster was founded")
		s.giveUpArchive(s.index(holder))
		s.recoverInPlace()
	}
}

// blackouts gives each seed its own mixture of blackouts, orderly stops, corrupt archives and other faults.
func blackouts(seed uint64) Search {
	return Search{Brisk: seed%3 != 0, Limits: map[Op]int{
		Archive: 12, Shutdown: int(seed % 5), Blackout: 1 + int(seed%2), Rot: int(seed / 2 % 3), Wipe: int(seed / 6 % 3), Mount: int(seed % 4),
		Timeout: 40, Beat: 40, Propose: 8, Crash: 2, Cut: 1, Hold: 2, Park: 1, Compact: 2, Hide: int(seed / 3 % 3), Spoil: int(seed / 5 % 4),
	}}
}

// staleStores lets members lag, and then takes only some stores away.
func staleStores(seed uint64) Search {
	return Search{Brisk: true, Limits: map[Op]int{
		Archive: 12, Shutdown: 2 + int(seed%3), Wipe: int(seed % 2), Rot: int(seed / 2 % 2), Spoil: int(seed / 4 % 2),
		Timeout: 40, Beat: 40, Propose: 8, Crash: 1, Cut: 1, Hold: 2, Park: 1,
	}}
}

// Each walk begins while the store of c lags. The same walks find the rule by which a store always wins.
func TestWalksBesideAStaleStoreKeepTheRules(t *testing.T) {
	lagging := func(rules ...string) *World {
		s := newScript(t, recordedABC(rules), true)
		s.kill(s.index("c"))
		s.write("a", "b")
		s.Shutdown(s.index("a"))
		s.tell = nil
		return s.World
	}
	start, weaker, found := lagging(), lagging("archive-ahead"), false
	for seed := range uint64(max(60, 2000*environment(t, "EXPLORE_MINUTES"))) {
		s := staleStores(seed)
		if f := s.Walk(start, seed, 150); f != nil {
			f = s.Shorten(start, f)
			t.Errorf("seed %d: %s: %s\n%s", seed, f.Check, f.What, s.Story(start, f.Path))
		}
		found = found || s.Walk(weaker, seed, 150) != nil
	}
	if !found {
		t.Error("no walk notices a store that wins over a newer archive")
	}
}

// Blackouts and orderly stops come at any moment, also during a recovery. The same walks find a weaker rule.
func TestWalksThroughBlackoutsKeepTheRules(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(300))
	start, weaker, found := recordedABC(nil), recordedABC([]string{"archive-doubt"}), false
	for seed := range uint64(max(160, 2000*environment(t, "EXPLORE_MINUTES"))) {
		s := blackouts(seed)
		if f := s.Walk(start, seed, 200); f != nil {
			f = s.Shorten(start, f)
			t.Errorf("seed %d: %s: %s\n%s", seed, f.Check, f.What, s.Story(start, f.Path))
		}
		found = found || s.Walk(weaker, seed, 200) != nil
	}
	if !found {
		t.Error("no walk notices an empty founding beside data that is out of sight")
	}
}
