package member

import (
	"testing"

	"holdfast/node/machine"
)

// A compaction that a restart interrupted goes on at once. Only later rounds wait for a checkpoint.
func TestFirstCompactionWaitsForNoCheckpoint(t *testing.T) {
	l := deposed(t)
	l.machine, l.serving, l.checkpoints.held = machine.New(machine.Options{}), true, 0
	l.options = &Options{Name: "n1", Members: []string{"n1"}, RewriteSlackBytes: -1} // a round is always due
	expect := func(when string, round bool) {
		t.Helper()
		if l.rewriteOn(); (l.rewriting.round != nil) != round {
			t.Fatalf("%s: a round is under way: %v", when, !round)
		}
	}
	expect("after the start", true)
	expect("when the round has found nothing", false)
	expect("before the next checkpoint", false)
	l.checkpoints.made++
	expect("after the next checkpoint", true)
}
