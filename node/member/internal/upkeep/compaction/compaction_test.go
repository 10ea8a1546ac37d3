package compaction

import (
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
)

// leader is a session that leads steadily and sends no snapshot.
type leader struct {
	Host
	checkpoints uint64
}

func (l *leader) LeadTerm() (uint64, bool) { return 0, true }
func (l *leader) Count() uint64            { return l.checkpoints }
func (l *leader) Pinned() bool             { return false }

// A compaction that a restart interrupted goes on at once. Only later rounds wait for a checkpoint.
func TestFirstCompactionWaitsForNoCheckpoint(t *testing.T) {
	log, session := membertest.NewLog(t, machine.Options{}), &leader{}
	c := New(Config{
		Host: session, Checkpoints: session, Ticks: &tick.Counter{}, Machine: log.Machine, Store: log.Store,
		Headroom:   func() (int64, int64) { return 0, 0 },
		SlackBytes: -1, // a round is always due
	})
	expect := func(when string, round bool) {
		t.Helper()
		if c.Tick(); (c.round != nil) != round {
			t.Fatalf("%s: a round is under way: %v", when, !round)
		}
	}
	expect("after the start", true)
	expect("when the round has found nothing", false)
	expect("before the next checkpoint", false)
	session.checkpoints++
	expect("after the next checkpoint", true)
}
