package integration

import (
	"runtime"
	"testing"
)

// attempt reports whether part of a test comes to its end. What is fatal to it is logged, and
// the test decides what it means: requests fail when the leader changes. A wrong value fails the test.
func attempt(t *testing.T, part func(t testing.TB)) (ended bool) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		part(attempted{t})
		ended = true
	}()
	<-done
	return ended
}

// attempted is the test as its part sees it.
type attempted struct{ testing.TB }

func (a attempted) Fatal(args ...any) {
	a.Helper()
	a.Log(args...)
	runtime.Goexit()
}

func (a attempted) Fatalf(format string, args ...any) {
	a.Helper()
	a.Logf(format, args...)
	runtime.Goexit()
}
