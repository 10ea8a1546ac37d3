package wait

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// recorder notes failures instead of ending the test.
type recorder struct {
	testing.TB
	failures []string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

func TestOnlyAStateThatComesTooLateFailsTheTest(t *testing.T) {
	for delay, want := range map[time.Duration][]string{
		0:           nil,
		time.Minute: nil,
		time.Hour:   {"timeout after 1m0s: ready", "timeout after 1m0s: ready: not after 60 s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, began := &recorder{TB: t}, time.Now()
			Until(r, time.Minute, "ready", func() bool { return time.Since(began) >= delay })
			began = time.Now()
			For(r, time.Minute, "ready", func() error {
				if waited := time.Since(began); waited < delay {
					return fmt.Errorf("not after %.0f s", waited.Seconds())
				}
				return nil
			})
			if !slices.Equal(r.failures, want) {
				t.Errorf("a state that comes after %v: got %q, want %q", delay, r.failures, want)
			}
		})
	}
}
