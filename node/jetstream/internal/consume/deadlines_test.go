package consume

import (
	"math"
	"testing"
	"time"
)

// A deadline that overflowed must not make its consumer due for ever, which would block all others.
func TestADeadlineBelowZeroIsNone(t *testing.T) {
	var set Set
	c := &consumer{set: &set}
	c.wakeAt(math.MinInt64)
	now := time.Date(2026, 1, 2, 3, 5, 5, 0, time.UTC).UnixNano()
	if c.due(now) {
		t.Fatal("it is due")
	}
	set.runDeadlines(now)
	if len(set.deadlines) != 1 {
		t.Error("it was due")
	}
}
