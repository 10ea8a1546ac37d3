package simulation

import (
	"testing"

	"holdfast/test/tier"
)

// TestFaultsThatFindNothingToDo: before any process runs, nobody can be killed, held up
// or cut off, and that is not counted as a fault.
func TestFaultsThatFindNothingToDo(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	w := calmWorld(t, 1, nil)
	defer reportViolation(t)
	h := w.hosts[0]
	for i, try := range []func(*world, *host) bool{
		(*world).kill, (*world).killMost, (*world).stopSomebody, (*world).hold, (*world).strand, (*world).strandStopping,
		(*world).breakLinks, (*world).layAmbush, (*world).forget, (*world).takeImage, (*world).rollBack, (*world).loseMost,
	} {
		if try(w, h) {
			t.Errorf("fault %d was made", i)
		}
	}
	w.waiting = noAmbush // which was laid, and would kill somebody
	w.runUntil(3*second, nil)
	if !w.kill(h) {
		t.Error("a process was not killed")
	}
	if w.kill(h) {
		t.Error("a process was killed that did not run")
	}
}
