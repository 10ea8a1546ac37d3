// Package wait lets a test wait for a state that other goroutines or processes bring about.
//
// A timeout is for a state that never comes. It does not check speed, so make it generous. Probes
// run on the caller's goroutine, and may end the test themselves.
package wait

import (
	"testing"
	"time"
)

// Reached polls a condition, at least once, and reports whether it held within the timeout.
func Reached(timeout time.Duration, holds func() bool) bool {
	deadline := time.Now().Add(timeout)
	for pause := 500 * time.Microsecond; !holds(); pause = min(2*pause, 20*time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(pause)
	}
	return true
}

// Poll calls probe until it returns nil. After the timeout it returns the probe's last error.
func Poll(timeout time.Duration, probe func() error) (err error) {
	Reached(timeout, func() bool {
		err = probe()
		return err == nil
	})
	return err
}

// Until ends the test unless the condition, which what describes, holds within the timeout.
func Until(t testing.TB, timeout time.Duration, what string, holds func() bool) {
	t.Helper()
	if !Reached(timeout, holds) {
		t.Fatalf("timeout after %v: %s", timeout, what)
	}
}

// For is [Until] for a probe whose error says why the state is not reached yet.
func For(t testing.TB, timeout time.Duration, what string, probe func() error) {
	t.Helper()
	if err := Poll(timeout, probe); err != nil {
		t.Fatalf("timeout after %v: %s: %v", timeout, what, err)
	}
}
