package compaction

import (
	"testing"
	"time"

	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
)

// fullLeader is a leader whose disk stays full, whatever it frees.
type fullLeader struct {
	leader
	*footprint
	ticks     tick.Counter
	compactor *Compactor
}

func newFullLeader(t *testing.T) *fullLeader {
	l := &fullLeader{footprint: newFootprint(t, 12<<20)}
	l.compactor = New(Config{
		Host: l, Checkpoints: l, Ticks: &l.ticks, Logger: membertest.Logger(), Machine: l.machine, Store: l.store,
		Headroom: func() (int64, int64) { return 0, 4 << 20 }, Refusing: func() bool { return true },
	})
	return l
}

func (l *fullLeader) Background(work, done func()) { work(); done() }

func (l *fullLeader) Propose(data []byte) (uint64, error) {
	l.moved += int64(len(data))
	l.entry(data)
	return l.index, nil
}

// run lets twenty seconds pass, and returns the bytes that were moved.
func (l *fullLeader) run() int64 {
	l.moved = 0
	for range 20 * tick.PerSecond {
		l.ticks.Advance(1)
		l.compactor.Tick()
		if l.ticks.Every(tick.PerSecond) {
			l.checkpoint()
			l.checkpoints++
		}
	}
	return l.moved
}

func TestFullStoreIsRewrittenOnlyForAGain(t *testing.T) {
	for name, test := range map[string]struct {
		size, oneIn int
		worth       bool
	}{"a tenth": {1000, 10, true}, "a fortieth": {1000, 40, false}, "a quarter of small messages": {40, 4, true}} {
		t.Run(name, func(t *testing.T) {
			l := newFullLeader(t)
			stays, goes, payload := l.stream("STAYS"), l.stream("GOES"), make([]byte, test.size)
			for l.published < 2<<20 {
				for l.batch.Len() < 32<<10 {
					l.batch.Publish(goes, []byte("GOES.a"), nil, payload)
					for range test.oneIn - 1 {
						l.batch.Publish(stays, []byte("STAYS.a"), nil, payload)
					}
				}
				l.apply()
			}
			if moved := l.run(); moved > 0 {
				t.Errorf("%d bytes moved although nothing had died", moved)
			}
			l.batch.DeleteStream(goes)
			l.apply()
			if moved := l.run(); test.worth && (moved < l.published/2 || moved > l.published) || !test.worth && moved > 0 {
				t.Errorf("%d bytes of %d moved", moved, l.published)
			}
			if moved := l.run(); moved > 0 {
				t.Errorf("%d bytes moved again", moved)
			}
		})
	}
}

// Tiny messages with a header and distant timestamps take more space in a move than is estimated, so
// their copies look worth moving too.
func TestRewritingEndsIfItFreesNothing(t *testing.T) {
	l := newFullLeader(t)
	stays, goes := l.stream("A"), l.stream("B")
	for range 6000 {
		l.now += int64(48 * time.Hour)
		l.batch.Publish(stays, []byte("A.a"), []byte("NATS/1.0\r\n\r\n"), nil)
		l.apply()
	}
	if first, second := l.run(), l.run(); first == 0 || second > 0 {
		t.Fatalf("%d bytes moved, and then %d", first, second)
	}
	l.batch.Publish(stays, []byte("A.a"), nil, nil)
	l.batch.Publish(goes, []byte("B.a"), nil, make([]byte, 64<<10))
	l.batch.DeleteStream(goes)
	l.apply()
	if l.run() == 0 {
		t.Error("nothing moved after a delete")
	}
}

// An entry of 16 KiB and a few bytes takes 20 KiB of the store, and one just below that size wastes nothing.
func TestFullStoreReclaimsTheEndsOfBlocks(t *testing.T) {
	for size, worth := range map[int]bool{16 << 10: true, 16200: false, 20400: false} {
		l := newFullLeader(t)
		stream, payload := l.stream("S"), make([]byte, size)
		for l.published < 4<<20 {
			l.batch.Publish(stream, []byte("S.a"), nil, payload)
			l.apply()
		}
		if moved := l.run(); (moved > l.published*9/10) != worth || (moved > 0) != worth {
			t.Errorf("messages of %d bytes: %d of %d bytes moved", size, moved, l.published)
		}
		if moved := l.run(); moved > 0 {
			t.Errorf("messages of %d bytes: %d bytes moved again", size, moved)
		}
	}
}
