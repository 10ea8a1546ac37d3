// Package tier lets a test say that it belongs to the long tier, and which programs it needs.
//
// `make test` runs the main packages with -short, and `make test-long` the others. It then runs, without
// -short, each test function that calls [Long] or [testing.Short].
//
// Only a long test may use a program of `make tools`. So `make test` does the same on a new machine as on any other.
package tier

import (
	"os"
	"os/exec"
	"testing"
)

// LongMessage is the message with which [Long] skips a test.
const LongMessage = "long test; make test-long runs it"

// Long skips the test under -short. Call it first in the test.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip(LongMessage)
	}
}

// Missing ends a test that lacks a tool which `make tools` gets. It skips the test, or fails it if
// HOLDFAST_REQUIRE_TOOLS is 1. A test that lacks root or a feature of the kernel skips itself instead.
func Missing(t testing.TB, tool string) {
	t.Helper()
	requireLong(t, tool)
	end := t.Skipf
	if os.Getenv("HOLDFAST_REQUIRE_TOOLS") == "1" {
		end = t.Fatalf
	}
	end("%s is not installed; run make tools", tool)
}

// Program returns the path of a program that `make tools` gets, or calls [Missing]. It looks for the name in PATH,
// and then tries the alternatives, which are other names or paths. Call it before the test changes anything that it
// shares with other tests.
func Program(t testing.TB, name string, alternatives ...string) string {
	t.Helper()
	requireLong(t, name)
	for _, candidate := range append([]string{name}, alternatives...) {
		path, err := exec.LookPath(candidate)
		if err == nil {
			return path
		}
	}
	Missing(t, name)
	return ""
}

// requireLong fails a quick test that asks for a tool. A skip would hide that the long tier does not run the test either.
func requireLong(t testing.TB, tool string) {
	t.Helper()
	if testing.Short() {
		t.Fatalf("this test needs %s, so it must begin with tier.Long(t)", tool)
	}
}
