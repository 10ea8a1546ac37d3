//go:build explore

package explore

import (
	"slices"
	"testing"

	"holdfast/mesh"
)

// The schedules that broke weaker versions of the protocol, over the real cores.
// The formed state of the real cores is one election later than in the texts:
// term 2 with a no-op, so every index and term is higher by one.

func TestCE1OneStepReplacement(t *testing.T) {
	schedule(t, []string{"remove-then-add"}, "S2", func(s *script) {
		// 1. {b1,c1} elect b. a has not heard and still leads.
		s.elect("b", "c")
		s.must(s.node("a").leads(), "1: a does not lead")
		// 2. b: D0 → {b1,c1}.
		d0 := s.write("b", "c")
		s.must(s.acked(d0), "2: not acknowledged")
		// 3. b is wiped (b2) and rejoins from a as b3.
		s.wipe("b")
		s.lose("b", "a")
		s.rejoin("b", "a")
		// 4. a replaces b1: in one entry, stored on a1 and b3, or else first by a
		//    removal, which c has to store and, in a later term, refuses.
		s.talk("a", "b")
		config := s.node("a").store.configuration()
		s.must(config.Contains(s.voter(1)) != s.on, "4: %s", config)
		if s.on {
			s.talk("a", "c")
			s.must(!s.node("a").leads(), "4: c follows a")
			s.must(!s.tryElect("b", "a"), "5: b3 is elected")
			s.must(s.recovers(), "no recovery")
			return
		}
		// 5. {a1,b3} elect b.
		s.elect("b", "a")
	})
}

func TestCE2PromiseOnAStaleView(t *testing.T) {
	t.Run("late hello", func(t *testing.T) { schedule(t, []string{"confirm"}, "S3", (*script).lateHello) })
	// The variant in which no node holds two views: b has the part of the text's
	// a, c that of b, and a that of c, which founds because it is first by name.
	for _, on := range []bool{true, false} {
		var off []string
		if !on {
			off = []string{"confirm"}
		}
		s := newScript(t, Formed(off, "b", "c", "a"), on)
		s.staleView()
		s.from("c", "a")
		s.from("b", "a")
		s.must(s.node("a").store.promise.Epoch == 2 != on, "3: promise %v", s.node("a").store.promise)
		// 4. b adds c3: {a1,b1,c3}, on b1 only. {b1,c3} is electable.
		s.from("c", "b")
		s.must(s.node("b").store.configuration().Contains(s.voter(1)) && len(s.winners()) == 1, "4: %s", s.node("b").store.configuration())
		// 5. c3 is asked, and b1.
		s.from("a", "c")
		s.from("c", "a")
		s.from("a", "b")
		s.from("b", "a")
		if !on {
			s.must(s.Fired("S3"), "5: S3 does not fire")
			continue
		}
		s.must(s.node("a").store.promise.Epoch == 0 && s.node("c").store.promise.Epoch == 0, "5: a promise")
		s.must(s.recovers(), "no recovery")
		s.spotless()
	}
}

// lateHello is the variant of CE2 in which the founder's view is stale because of a late hello.
func (s *script) lateHello() {
	// 1. b is wiped (b2) and rejoins from a as b3.
	s.wipe("b")
	stale := &packet{kind: packetHello, status: s.node("b").presence}
	s.rejoin("b", "a")
	// 2. a removes b1: {a1,c1}, committed on both.
	s.from("b", "a")
	s.from("a", "b") // the question
	s.from("b", "a")
	s.talk("a", "c")
	s.must(len(s.node("c").store.configuration().Voters) == 2, "2: %s", s.node("c").store.configuration())
	// 3. c is wiped (c2).
	s.wipe("c")
	// 4. a adds b3: {a1,b3,c1}, on a1 only. {a1,b3} is electable.
	added := func() bool { return s.node("a").store.configuration().Contains(s.voter(1)) }
	for round := 0; round < 6 && !added(); round++ {
		s.from("a", "b")
		s.from("b", "a")
	}
	s.lose("a", "b")
	s.must(added() && len(s.winners()) == 1, "4: %s", s.node("a").store.configuration())
	// 5. a restarts and gets a late hello of b2 in place of b3's. It starts n=2 from that view.
	s.restart("a")
	s.take("b", "a", func(*packet) bool { return true })
	s.arrive("b", "a", stale)
	s.greet("b", "c")
	s.take("b", "a", func(*packet) bool { return true })
	s.from("c", "a")
	if s.on {
		asks := func(p *packet) bool { return p.kind == packetMembership && p.membership.Type == mesh.TypeConfirm }
		s.must(slices.ContainsFunc(s.mail[s.index("a")][s.index("b")], asks), "5: a does not try")
		s.talk("a", "b", "c")
		s.must(s.node("a").store.promise.Epoch == 0, "5: a promised")
		s.must(s.recovers(), "no recovery")
	}
}

// staleView is CE2 up to the moment in which a3 starts.
func (s *script) staleView() {
	s.t.Helper()
	// 1. c is wiped (c2) and rejoins from b as c3.
	s.wipe("c")
	s.rejoin("c", "b")
	// 2. b removes c1: {a1,b1}, committed on both.
	s.from("c", "b")
	s.from("b", "c") // the question
	s.from("c", "b")
	s.talk("a", "b")
	s.must(len(s.node("a").store.configuration().Voters) == 2 && len(s.node("b").store.configuration().Voters) == 2, "2")
	// 3. a is wiped (a2), rejoins as a3 and starts n=2 with b pinned as it is.
	s.wipe("a")
	s.rejoin("a", "b")
	s.must(len(s.winners()) == 0, "3: electable")
	s.from("b", "c")
	s.from("c", "b")
	s.from("b", "c") // c3 is level now, which b has not heard yet
	s.from("a", "c")
	s.beat("c") // and tells everybody
}

func TestCE3ConfirmingLeaderGoesOnLeading(t *testing.T) {
	// The real leader is safe twice: in contact with its quorum it refuses, and
	// out of contact it does not lead (check-quorum). The clause is seen at work
	// only with the refusal off, which it is here in both runs.
	for _, on := range []bool{true, false} {
		off := []string{"leader-refuses"}
		if !on {
			off = append(off, "confirm-steps-down")
		}
		s := newScript(t, Formed(off, "a", "b", "c"), on)
		// 1. a is wiped (a2). {b1,c1} elect b and commit its no-op. a rejoins from
		//    b as a3.
		s.wipe("a")
		s.elect("b", "c")
		s.rejoin("a", "b")
		// 2. b removes a1: {b1,c1}, committed on both.
		s.from("a", "b")
		s.from("b", "a") // the question
		s.from("a", "b")
		s.talk("b", "c")
		s.must(len(s.node("c").store.configuration().Voters) == 2, "2: %s", s.node("c").store.configuration())
		// 3. a is wiped (a4), c is wiped (c2). a rejoins from b as a5, level with
		//    b1 and first by name. Nobody is electable.
		s.wipe("a", "c")
		s.rejoin("a", "b")
		s.must(len(s.winners()) == 0, "3: electable")
		// 4. a starts n=2. b confirms.
		s.greet("b", "c")
		s.from("c", "a")
		s.from("b", "a")
		s.from("a", "b")
		s.must(s.node("b").leads() != on, "4: b leads: %v", s.node("b").leads())
		// 5. b adds a5, if it leads: {a5,b1,c1}, on b1 only.
		learns := s.take("b", "a", func(p *packet) bool { return p.kind == packetRaft })
		for _, p := range learns {
			s.arrive("b", "a", p)
		}
		answers := s.take("a", "b", func(p *packet) bool { return p.kind == packetRaft })
		for _, p := range answers {
			s.arrive("a", "b", p)
		}
		s.must(s.node("b").store.configuration().Contains(s.voter(0)) != on, "5: %s", s.node("b").store.configuration())
		// 6. c2 confirms. a promises 2.
		s.take("b", "a", func(p *packet) bool { return p.kind == packetRaft || p.announces() })
		s.from("a", "c")
		s.from("c", "a")
		s.from("b", "a")
		if !on {
			s.must(s.Fired("S3"), "6: S3 does not fire")
			continue
		}
		s.must(s.node("a").store.promise.Epoch == 2, "6: a does not promise")
		s.must(s.recovers(), "no recovery")
		s.talk("a", "b", "c")
		s.must(s.foundings() == 1, "6: a does not found")
		s.spotless()
	}
}

func TestCE4StagedCopyActivatedAfterAGrant(t *testing.T) {
	// The real members are safe twice. b confirms what c founds by itself only when
	// it has seen a2, and then the copy of a1 has ended with the link; so that
	// clause is off as well in the schedule's own steps. Where an operator names a
	// absent, which is gone, nobody asks how b sees it, and the clause stands alone.
	t.Run("by itself", func(t *testing.T) { ce4(t, "promise-drops-stage", "own-picture") })
	t.Run("ordered without a", func(t *testing.T) { ce4(t, "promise-drops-stage") })
}

func ce4(t *testing.T, off ...string) {
	schedule(t, off, "S2", func(s *script) {
		// 1. D0 → {a1,b1}.
		s.must(s.acked(s.write("a", "b")), "1")
		s.lose("a", "c")
		// 2. b is wiped (b2) and stages a's prefix; it does not switch yet.
		s.wipe("b")
		s.parked["b"] = true
		s.talk("a", "b")
		s.copyFrom(1)
		s.must(s.node("b").staged != nil, "2: nothing staged")
		// 3. a is wiped (a2). Only c1 holds a log.
		s.wipe("a")
		// 4. c starts n=2. a2, b2 confirm; c promises 2; a2, b2 grant.
		s.talk("a", "c")
		s.from("b", "c")
		if len(off) == 1 {
			s.order("c", "a")
		} else if s.on {
			s.greet("a", "b")
		}
		for range 3 {
			s.from("c", "b")
			s.from("c", "a")
			s.from("a", "c")
			if s.node("b").store.promise.Epoch < 2 {
				s.from("b", "c")
			}
		}
		s.must(s.node("b").store.promise.Epoch == 2, "4: promise %v", s.node("b").store.promise)
		ordered := len(off) == 1 // a is then absent, and nobody asks it
		s.must((s.node("a").store.promise.Epoch == 2) != ordered, "4: a's promise %v", s.node("a").store.promise)
		// 5. b switches, if it still can: b3 holds D0.
		s.must((s.node("b").staged != nil) != s.on, "5: staged")
		if !s.on {
			s.tellStaged(1)
			s.must(s.node("b").store.Last() > 0, "5: b does not switch")
		}
		// 6. c founds L2@2 as c2.
		s.from("b", "c")
		s.must(s.foundings() == 1, "6: c does not found")
		if s.on {
			s.must(s.recovers(), "no recovery")
		}
	})
}

func TestCE5UncommittedBumpOutranksData(t *testing.T) {
	schedule(t, []string{"rank-by-founding"}, "S2", func(s *script) {
		// 1. {b1,c1} elect b; D0 → {b1,c1}. a still leads its term.
		s.elect("b", "c")
		s.must(s.acked(s.write("b", "c")), "1")
		// 2. b is wiped (b2).
		s.wipe("b")
		// 3. Operator at c without a, b. c1 promises 2, then stops.
		s.orderStops("c", "a", "b")
		// 4. a hears of promise 2 and appends BUMP 3, on a1 only.
		s.take("b", "a", func(p *packet) bool { return p.kind == packetRaft })
		s.from("c", "a")
		_, epoch := s.node("a").store.foundings()
		s.must(epoch == 3, "4: a's epoch is %d", epoch)
		// 5. c1 is frozen, nobody is electable. The best survivor founds.
		s.must(len(s.winners()) == 0, "5: electable")
		s.timeout("a")
		s.talk("a", "b", "c")
		for range 4 {
			s.timeout("a")
			s.timeout("c")
			s.talk("a", "b", "c")
		}
		s.must(s.foundings() == 1, "5: %d foundings", s.foundings())
		founder := s.names[drawer(uint64(s.judge.founds[1].lineage.ID))]
		s.must((founder == "c") == s.on, "5: %s founds", founder)
		if s.on {
			s.must(s.recovers(), "no recovery")
		}
	})
}

// lateGrants is step 1 of CE6: a and b are wiped; c starts n=2; both confirm, c
// promises 2, and its requests for their grants are on their way.
func (s *script) lateGrants() (toA, toB *packet) {
	s.t.Helper()
	s.wipe("a", "b")
	s.greet("a", "b")
	s.from("a", "c")
	s.from("b", "c")
	for range 2 {
		s.from("c", "a")
		s.from("c", "b")
		s.from("a", "c")
		s.from("b", "c")
		if s.node("c").store.promise.Epoch == 2 {
			break
		}
	}
	s.must(s.node("c").store.promise.Epoch == 2, "c does not promise")
	grant := func(p *packet) bool { return p.kind == packetMembership && p.membership.Type == mesh.TypeGrant }
	a, b := s.take("c", "a", grant), s.take("c", "b", grant)
	s.must(len(a) == 1 && len(b) == 1, "no requests for grants")
	return a[0], b[0]
}

func TestCE6LateGrantOnANonVoter(t *testing.T) {
	schedule(t, []string{"bump"}, "L1", func(s *script) {
		// 1. a, b are wiped. c starts n=2; its request for b's grant is delayed.
		_, late := s.lateGrants()
		// 2. c is wiped (c2). The attempt is dead.
		s.wipe("c")
		// 3. Operator at a without b (cut off). All seen are blank: n=1. c2
		//    confirms, a promises 1, c2 grants, a founds L2@1 as a3.
		s.from("c", "a")
		s.order("a", "b")
		s.talk("a", "c")
		s.must(s.foundings() == 1 && s.node("a").store.identity.Lineage.Epoch == 1, "3: a does not found L2@1")
		// 4. The delayed request reaches b2, whose status has not changed.
		s.arrive("c", "b", late)
		s.must(s.node("b").store.promise.Epoch == 2, "4: b does not promise")
		s.must(s.recovers() == s.on, "recovery")
	})
}

// grantsOnTheirWay is CE7, steps 1 and 2; it returns the delayed request to a.
func (s *script) grantsOnTheirWay() (late *packet) {
	s.t.Helper()
	// 1. As CE6, steps 1 and 2, the delayed request being the one to a.
	late, _ = s.lateGrants()
	s.wipe("c")
	// 2. a starts n=1; b2, c2 confirm; a promises 1; both grant.
	s.greet("b", "c")
	s.from("c", "a")
	s.from("b", "a")
	for range 2 {
		s.from("a", "b")
		s.from("a", "c")
		if s.node("b").store.promise.Epoch == 1 && s.node("c").store.promise.Epoch == 1 {
			break
		}
		s.from("b", "a")
		s.from("c", "a")
	}
	s.must(s.node("a").store.promise.Epoch == 1 && s.node("b").store.promise.Epoch == 1 && s.node("c").store.promise.Epoch == 1, "2")
	return late
}

func TestCE7FounderPromisedAgainBeforeFounding(t *testing.T) {
	run := func(s *script) {
		late := s.grantsOnTheirWay()
		// 3. The delayed request reaches a2.
		s.arrive("c", "a", late)
		// 4. a founds L2@1 as a3, if it still may.
		s.from("b", "a")
		s.from("c", "a")
	}
	// The real founder's fresh store has promised nothing, so that a late promise
	// of the store before does not freeze it: what fires is that the founding is
	// not the one that the store's own promise names.
	schedule(t, []string{"own-promise", "exact-electability/listed", "counter"}, "promise", func(s *script) {
		run(s)
		if s.on {
			s.must(s.recovers(), "no recovery")
		}
	})
	t.Run("own promise alone", func(t *testing.T) {
		// The status counter off: the late request is granted, and only the
		// founder's look at its own promise stops it. It tries again, higher.
		s := newScript(t, Formed([]string{"counter"}, "a", "b", "c"), true)
		run(s)
		s.must(s.node("a").store.promise.Epoch == 2 && s.node("a").store.identity.Lineage.Blank(), "a founds")
		s.must(s.recovers(), "no recovery")
		s.spotless()
	})
}

func TestCE8RestagingGoesBackwards(t *testing.T) {
	schedule(t, []string{"holder-stays"}, "S2", func(s *script) {
		// 1. {b1,c1} elect b; a still leads its term. D0 → {b1,c1}.
		s.elect("b", "c")
		d0 := s.write("b", "c")
		s.must(s.acked(d0), "1")
		// 2. c is wiped (c2) and rejoins from b as c3, D0 included; b has not added
		//    it yet.
		s.wipe("c")
		s.rejoin("c", "b")
		c3 := s.node("c").store
		s.must(c3.Last() == s.node("b").store.Last() && c3.holds(&d0), "2: c3 ends at %d", c3.Last())
		// 3. c3 restages from a and switches, if it may.
		s.talk("a", "c")
		s.timeout("c")
		s.talk("a", "c")
		s.must((s.voter(2).Store == c3.identity.Store) == s.on, "3: c switches")
		if s.on {
			s.must(s.recovers(), "no recovery")
		}
	})
}

func TestCE9CountingInsteadOfElectability(t *testing.T) {
	schedule(t, []string{"exact-electability/above"}, "L1", func(s *script) {
		// 1. b is wiped (b2).
		s.wipe("b")
		// 2. Operator at c without a, b. c1 promises 2, then stops.
		s.orderStops("c", "a", "b")
		// 3. a hears of promise 2 and appends BUMP 3, on a1 only.
		s.from("c", "a")
		_, epoch := s.node("a").store.foundings()
		s.must(epoch == 3, "3: a's epoch is %d", epoch)
		s.must(s.recovers() == s.on, "recovery")
	})
}

func TestCE10AppendOfALeaderThatIsGone(t *testing.T) {
	schedule(t, []string{"own-picture"}, "S3", func(s *script) {
		// 1. c is wiped and rejoins from a as c3. a removes c1: {a1,b1}.
		s.wipe("c")
		s.rejoin("c", "a")
		s.from("c", "a")
		s.from("a", "c") // the question
		s.from("c", "a")
		s.talk("a", "b")
		// 2. c3 follows and is level. a adds it: {a1,b1,c3}. That append is late on
		//    its way to c3, and never comes to b.
		for range 6 {
			if s.node("a").store.configuration().Contains(s.voter(2)) {
				break
			}
			s.from("a", "c")
			s.from("c", "a")
			s.beat("a")
		}
		s.must(s.node("a").store.configuration().Contains(s.voter(2)), "2: a does not add c3")
		s.must(!s.node("c").store.configuration().Contains(s.voter(2)), "2: c has heard already")
		s.lose("a", "b")
		// 3. a is wiped (a2). Nobody is electable. b starts n=2.
		s.greet("b", "c")
		s.wipe("a")
		s.must(len(s.winners()) == 0, "3: electable")
		s.greet("a", "b")
		s.from("c", "a")
		// 4. a2 confirms, and c3, if it need not have seen a2 for that.
		confirmed := func(p *packet) bool { return p.kind == packetMembership && p.membership.Type == mesh.TypeConfirmed }
		for range 3 {
			s.from("a", "b")
			s.from("b", "a")
			s.from("b", "c")
			if late := s.take("c", "b", confirmed); len(late) > 0 {
				s.must(!s.on, "4: c3 confirms what it has not seen")
				// 5. The append comes to c3, which is electable now with b1.
				s.from("a", "c")
				s.must(len(s.winners()) == 1, "5: nobody is electable")
				// 6. b has all confirmations, and promises.
				s.arrive("c", "b", late[0])
			}
			s.from("c", "b")
		}
		s.must((s.node("b").store.promise.Epoch == 2) != s.on, "6: promise %v", s.node("b").store.promise)
		if s.on {
			s.must(s.recovers(), "no recovery")
		}
	})
}
