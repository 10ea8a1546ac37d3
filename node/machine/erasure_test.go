package machine

import (
	"math"
	"testing"

	"holdfast/internal/feature"
)

func (w *world) erase(s *Stream, seq uint64) {
	w.t.Helper()
	w.batch.DeleteMessage(s.Incarnation(), seq, true)
	if err := w.one().Err; err != nil {
		w.t.Fatal(err)
	}
}

// erasureWork returns the number of messages that a compaction for erasures would move.
func erasureWork(m *Machine) int {
	round := m.BeginErasure()
	if round == nil {
		return 0
	}
	found, _ := m.Sparse(round, nil, math.MaxInt, math.MaxInt)
	return len(found)
}

func TestAnErasureMovesTheNeighboursFromItsLevelOn(t *testing.T) {
	for level, want := range fromLevelOn(feature.Erasures, 0, 2) {
		w := newWorldAt(t, level)
		s := w.stream("S")
		w.publishAll(s, "S.a", "S.b", "S.c")
		w.publishAll(s, "S.d", "S.e")
		w.publishAll(s, "S.f")
		w.erase(s, 2)
		w.erase(s, 6)
		w.batch.DeleteMessage(s.Incarnation(), 4, false)
		w.apply()
		expect(t, "messages to move", erasureWork(w.machine), want)
		expect(t, "messages to move after a restart", erasureWork(w.restored()), want)
	}
}

func TestAMoveThatAnErasureOvertakesIsMovedAgain(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	w.publishAll(s, "S.a", "S.b", "S.c")
	all := func(*Moved) bool { return true }
	inFlight := w.move(all)
	w.erase(s, 2)
	w.applyMove(inFlight)
	expect(t, "erasures with only dead entries", w.machine.SweepErasures(), 0)
	expect(t, "messages to move", erasureWork(w.machine), 2)
	w.applyMove(w.move(all))
	expect(t, "messages to move at the end", erasureWork(w.machine), 0)
}

// everyErasureValue is the record of one erasure that is done, and of two that wait.
func everyErasureValue(t *testing.T) []byte {
	w := formatWorld(t, feature.Erasures)
	s := w.stream("S")
	w.publishAll(s, "S.a", "S.b", "S.c")
	w.erase(s, 1)
	w.applyMove(w.move(func(*Moved) bool { return true }))
	w.publishAll(s, "S.d", "S.e")
	w.erase(s, 4)
	w.erase(s, 2)
	w.machine.SweepErasures()
	return w.machine.erasures.Append(nil)
}
