package simulation

import (
	"strings"
	"testing"

	"holdfast/test/tier"
)

// These are ordinary runs with all their faults. The seeds include disasters and upgrades.
func TestNoPartOfABatchAcrossStreamsIsEverVisible(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	defer c.report()
	for seed := uint64(101); c.runs < 6; seed++ {
		if hasPair(seed) {
			c.run(seed)
		}
	}
	if c.seen["batch across streams was acknowledged"] == 0 {
		t.Error("no batch across streams was acknowledged")
	}
}

// pairWorld has three voters and the streams of a pair, whose clients wait for the test.
func pairWorld(t *testing.T) (*world, *pair) {
	w := calmWorld(t, 1, func(p *plan) { p.publishers, p.latency, p.checkpointBytes = 0, 10*millisecond, 16<<20 })
	p := newPair(w)
	w.makeRoom(0)
	w.clients.pair = p
	w.awaitWhole(t)
	w.runUntil(w.now+8*second, nil)
	return w, p
}

// The batch is larger than the origin's window, and its messages for one stream are much larger than
// those for the other. The leader fails while the batch is open, or while its commit is in flight.
func TestABatchAcrossStreamsSurvivesItsLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, fail := range map[string]func(w *world, leader *host){
		"killed":  func(_ *world, h *host) { h.crash(); h.restart(second) },
		"wiped":   func(_ *world, h *host) { h.crash(); h.wipe(); h.restart(2 * second) },
		"stopped": func(_ *world, h *host) { h.stop() },
		"frozen":  func(w *world, h *host) { h.pausedUntil = w.now + 2*second },
		"cut off": func(w *world, h *host) { w.blockFor(h, w.waysOf(h), 2*second, func() {}) },
	} {
		t.Run(name, func(t *testing.T) {
			defer reportViolation(t)
			w, p := pairWorld(t)
			for _, at := range []struct {
				sent  int
				pause int64
			}{{20, 50 * millisecond}, {61, 3 * millisecond}, {61, 15 * millisecond}} {
				b := p.newBatch(p.clients[1+w.follower().number], 30)
				b.padding, b.eob = 100<<10, true
				for b.sent < at.sent {
					p.sendNext(b)
				}
				w.runUntil(w.now+at.pause, nil)
				w.checks.disturbed()
				fail(w, w.leader().host)
				for b.sent <= len(b.streams) {
					p.sendNext(b)
				}
				if w.runUntil(w.now+8*second, nil); b.ack == nil {
					t.Errorf("the leader failed after %d messages, and the batch was not acknowledged; refused: %v", at.sent, b.refused)
				}
				w.awaitWhole(t)
			}
			for _, h := range w.hosts {
				w.checks.pairStored(h.process, p)
			}
		})
	}
}

func TestCheckerSeesAPartOfABatchAcrossStreams(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w, p := pairWorld(t)
	defer func() {
		if v, _ := recover().(violation); !strings.Contains(v.text, "partial batch") {
			t.Errorf("the checkers saw %q", v.text)
		}
	}()
	w.options.Mutation = BatchesRemoved
	p.start()
	w.runUntil(w.now+10*second, nil)
}
