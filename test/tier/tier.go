// Package tier lets a test say that it belongs to the long tier.
//
// `make test` runs every package with -short. `make test-long` runs, without
// -short, each test function that calls [Long] or [testing.Short].
package tier

import "testing"

// Long skips the test under -short. Call it first in the test.
func Long(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("long test; make test-long runs it")
	}
}
