package stall

import (
	"strings"
	"testing"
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
