package stall

import (
	"strings"
	"syscall"
	"testing"

	"holdfast/node/member/internal/tick"
)

// A follower whose disk has a little left, but no room for what comes next, has no broken disk.
func TestAFullDiskIsNotCalledBroken(t *testing.T) {
	for _, test := range []struct {
		room    int64
		follows bool
		want    string
	}{{2_247_793, true, "empty its store directory"}, {2_247_793, false, "is full"}, {20 << 20, true, "is not responding"}} {
		const reserve = 16 << 20
		if text := diagnose(test.room < reserve, test.follows); !strings.Contains(text, test.want) {
			t.Errorf("%d bytes of room: %s", test.room, text)
		}
	}
}

// waiting is a replica whose write does not finish.
type waiting struct{ Replica }

func (waiting) Durable() bool { return false }

func TestALackOfDescriptorsIsNotBlamedOnTheDisk(t *testing.T) {
	var ticks tick.Counter
	d := New(Config{Ticks: &ticks, Replica: waiting{}, Lack: func() error { return syscall.EMFILE }})
	ticks.Advance(stallTicks + 1)
	if text := d.Check(); !strings.Contains(text, "too many open files") || strings.Contains(text, "disk") {
		t.Error(text)
	}
}
