package compaction

import (
	"testing"

	"holdfast/node/member/internal/tick"
)

// A client such as nats.py asks for an erasure with every delete.
func TestErasuresCauseLittleWear(t *testing.T) {
	l := newFullLeader(t)
	l.compactor.cfg.Headroom = func() (int64, int64) { return 1 << 30, 4 << 20 }
	l.compactor.cfg.SlackBytes, l.slack = 1<<30, 1<<30
	const entries, perEntry, minutes = 20, 100, 10
	stream := l.stream("S")
	for range entries {
		for range perEntry {
			l.batch.Publish(stream, []byte("S.a"), nil, make([]byte, 2000))
		}
		l.apply()
	}
	for _, place := range l.rand.Perm(entries * perEntry)[:minutes*60] {
		l.batch.DeleteMessage(stream, uint64(place+1), true)
		l.apply()
		for range tick.PerSecond {
			l.ticks.Advance(1)
			l.compactor.Tick()
		}
	}
	if most := minutes*erasureBytes + l.published; l.moved == 0 || l.moved > most {
		t.Errorf("the erasures have moved %d bytes, want at most %d", l.moved, most)
	}
	l.compactor.HurryErasures()
	if l.run(); l.machine.BeginErasure() != nil {
		t.Error("erasures wait although a backup has asked for them")
	}
}
