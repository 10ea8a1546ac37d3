package simulation

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"holdfast/test/tier"
)

// awaitWhole runs until every host votes and the leader serves.
func (w *world) awaitWhole(t *testing.T) {
	t.Helper()
	whole := func() bool {
		for _, h := range w.hosts {
			if !w.voter(h) {
				return false
			}
		}
		return w.leader().member.Serving()
	}
	if !w.runUntil(w.now+30*second, whole) {
		t.Fatalf("not whole within 30 s\n%s", w.standing())
	}
}

// coldStart starts all hosts, which are off. last starts when the others could have a leader.
func (w *world) coldStart(last *host) {
	for _, h := range w.hosts {
		if h == last {
			h.restart(1500 * millisecond)
		} else {
			h.restart(w.between(0, 100*millisecond))
		}
	}
}

// One member lags, the disk of another goes back, and then all start. Nobody remembers what
// the disk had. The checkers fail if the two elect a leader without the third.
func TestColdStartAfterARollback(t *testing.T) {
	for seed := uint64(1); seed <= 2; seed++ {
		w := calmWorld(t, seed, func(p *plan) { p.publishers, p.window = 1, 1 })
		func() {
			defer reportViolation(t)
			w.awaitWhole(t)
			holder, lagging := w.leader().host, w.follower()
			lagging.crash()
			back := w.follower()
			w.takeImage(back)
			acked := w.checks.acked
			if !w.runUntil(w.now+30*second, func() bool { return w.checks.acked > acked+50 }) {
				t.Fatal("nothing is acknowledged")
			}
			holder.crash()
			back.crash()
			back.disk.restore(back.image.folder)
			back.left, back.image = nil, nil

			w.coldStart(holder)
			w.awaitWhole(t)
			w.calm()
			w.runUntil(w.now+30*second, w.settled)
			w.checks.atEnd()
		}()
		w.shutDown()
	}
}

// The process on a rolled-back disk repeats the boot counter of a forgotten process. A member that was cut off remembers
// that one. It must not take the store from a cluster that has gone on with it.
func TestAForgottenProcessCostsTheClusterNoVoter(t *testing.T) {
	for forgotten := 1; forgotten <= 3; forgotten++ {
		t.Run(fmt.Sprint(forgotten, " forgotten"), func(t *testing.T) { rollBackOverProcesses(t, forgotten) })
	}
}

func rollBackOverProcesses(t *testing.T, forgotten int) {
	defer reportViolation(t)
	w := calmWorld(t, 1, func(p *plan) {
		p.publishers, p.window = 1, 1
		p.checkpointBytes, p.checkpointInterval = 1<<30, time.Hour // a snapshot would raise the boot counter
	})
	w.awaitWhole(t)
	witness := w.leader().host
	back, third := w.besides(witness)[0], w.besides(witness)[1]
	store := back.identity()
	w.takeImage(back)
	for range forgotten {
		w.killProcess(back)
		back.restart(millisecond)
		acked := w.checks.acked
		w.await(t, 60*second, "the forgotten process has counted many changes", func() bool { return w.checks.acked > acked+500 })
	}

	w.sever(witness, back)
	w.runUntil(w.now+200*millisecond, nil) // the third member gets all that is acknowledged
	w.sever(witness, third)
	back.crash()
	third.crash()
	back.disk.restore(back.image.folder)
	back.left, back.image = nil, nil
	back.restart(millisecond)
	third.restart(millisecond)
	w.await(t, 60*second, "the two have a leader", func() bool {
		return back.process != nil && back.process.member != nil && back.process.member.Serving()
	})

	// A new session forgets the boot counters, as after the quarantine of a store with lost messages.
	p := witness.process
	p.put(mailCall, p.member.Reopen)
	w.finish(t)
	if back.identity() != store {
		t.Errorf("%s has given up its store", back.name)
	}
}

// Two members run once without their disks, and the third founds a lineage that acknowledges
// messages. At the next start the disks are back. The checkers fail if they revive their lineage.
func TestOldDisksReturn(t *testing.T) {
	tier.Long(t)
	for seed := uint64(1); seed <= 2; seed++ {
		w := calmWorld(t, seed, func(p *plan) { p.disaster, p.publishers, p.window = true, 1, 1 })
		func() {
			defer reportViolation(t)
			w.awaitWhole(t)
			w.runUntil(w.now+second, nil)
			founder, disks := w.follower(), map[*host]*medium{}
			for _, h := range w.hosts {
				if h.crash(); h != founder {
					disks[h] = h.disk
					h.mountBlank()
				}
			}
			w.coldStart(nil)
			w.awaitWhole(t)
			w.runUntil(w.now+3*second, nil)
			later := founder.memory()
			for _, h := range w.hosts {
				if h.crash(); h != founder {
					h.retired = append(h.retired, h.disk)
					h.disk, h.left = disks[h], nil
				}
			}

			w.coldStart(founder)
			w.awaitWhole(t)
			for _, h := range w.hosts {
				if mark, _ := h.memory().mark(later.last); mark != later.marks[0] {
					t.Errorf("%s lacks the log of the later lineage", h.name)
				}
			}
		}()
		w.shutDown()
	}
}

// A member that needs a snapshot after each absence keeps one store and nothing in the
// quarantine. Every other time it led, and has entries that were never committed.
func TestFiftyAbsencesNeedNoOperator(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, func(p *plan) {
		p.checkpointBytes, p.publishers, p.window, p.largest = 1000, 1, 2, 4000
		p.holdBytes = -1 // not even live messages are kept for it
	})
	defer reportViolation(t)
	snapshots := 0
	w.listen = func(_ *host, line string) {
		if strings.Contains(line, "old_store_removed") && strings.Contains(line, "catch-up") {
			snapshots++
		}
	}
	for absences := 0; snapshots < 50; absences++ {
		if absences == 150 {
			t.Fatalf("%d absences needed %d snapshots", absences, snapshots)
		}
		w.awaitWhole(t)
		away := w.follower()
		if absences%2 == 1 {
			away = w.leader().host
		}
		away.crash()
		acked := w.checks.acked
		w.runUntil(w.now+20*second, func() bool { return w.checks.acked > acked+50 })
		away.start()
		w.runUntil(w.now+20*second, func() bool { return away.process.member.Serving() && away.process.member.KeepsUp() })
	}
	for _, h := range w.hosts {
		if _, err := os.Stat(h.disk.folder + "/quarantine"); err == nil {
			t.Errorf("%s has quarantined %+v", h.name, h.process.member.Quarantine())
		}
	}
}
