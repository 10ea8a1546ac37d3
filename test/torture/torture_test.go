package main

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"holdfast/test/servers"
	"holdfast/test/servers/s3server"
	"holdfast/test/tier"
)

// TestMain lets the copy of this program that runs inside namespaces be one.
func TestMain(m *testing.M) {
	if os.Getenv(insideVariable) != "" {
		os.Exit(command(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// TestTorture tortures three nodes and then five, for a minute each, always with the
// same plans, and leaves nothing behind. Between them, the two plans reach every kind of fault.
func TestTorture(t *testing.T) {
	tier.Long(t)
	folder := t.TempDir()
	if code := command([]string{"-minutes", "1", "-nodes", "3,5", "-seed", "1", "-dir", folder}); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if left, err := os.ReadDir(folder); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil || strings.Contains(string(mounts), folder) {
		t.Errorf("a mount is left, or nobody knows: %v", err)
	}
}

// TestTortureOfMixedReleases runs the previous release beside this one, and lets each node change
// between the two.
func TestTortureOfMixedReleases(t *testing.T) {
	tier.Long(t)
	if !servers.HasRevision(t.Context(), servers.PreviousRelease) {
		t.Skip(servers.ErrNoRevision)
	}
	if code := command([]string{"-minutes", "1", "-nodes", "3", "-seed", "1", "-previous", servers.PreviousRelease, "-dir", t.TempDir()}); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// TestHalfAYearOfASite has a seed whose five months meet every circumstance of the clocks, the disks and the applications.
// The previous release sets the site up, if git has it.
func TestHalfAYearOfASite(t *testing.T) {
	tier.Long(t)
	arguments := []string{"-months", "5", "-seed", "11459"}
	if servers.HasRevision(t.Context(), servers.PreviousRelease) {
		arguments = append(arguments, "-from", servers.PreviousRelease)
	}
	liveMonths(t, arguments...)
}

// TestAQuarterOfASite has old disks that return, the faults of the torture, and a stop for a night.
func TestAQuarterOfASite(t *testing.T) {
	tier.Long(t)
	liveMonths(t, "-months", "3", "-seed", "22246")
}

func liveMonths(t *testing.T, arguments ...string) {
	t.Parallel() // a site mostly waits, and has a sandbox of its own
	tier.Program(t, "minio", s3server.ToolPath("minio"))
	if runtime.GOARCH != "amd64" {
		t.Skip("the clocks can be moved only on amd64")
	}
	if err := probeSandbox(); err != nil {
		t.Skip(err)
	}
	folder, err := os.MkdirTemp("/var/tmp", "holdfast-year-") // an archive in RAM is never Healthy, and /tmp may be there
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(folder)
	if code := command(append(arguments, "-dir", folder)); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// TestProbeFailsWhereSomethingIsMissing: `make test-all` says by it which faults it left out.
func TestProbeFailsWhereSomethingIsMissing(t *testing.T) {
	t.Setenv("PATH", "") // without ip and tc
	if code := command([]string{"-probe"}); code != 1 {
		t.Errorf("exit code %d", code)
	}
}

func TestParse(t *testing.T) {
	o, err := parse(strings.Fields("-minutes 0.5 -nodes 5 -targets default,holdfast -seed 7 -previous v1 -stores disk"))
	if err != nil || o.length.Seconds() != 30 || o.seed != 7 || len(o.sizes) != 1 || o.sizes[0] != 5 || len(o.targets) != 2 || o.previous != "v1" || !o.inFiles {
		t.Errorf("got %+v, %v", o, err)
	}
	if o, err := parse(nil); err != nil || o.seed == 0 || len(o.sizes) != 2 || len(o.targets) != 1 {
		t.Errorf("got %+v, %v", o, err)
	}
	for _, bad := range []string{"-minutes 0", "-nodes 4", "-targets kafka", "-stores paper", "extra", "-from v1", "-months 1 -from v1 -previous v1"} {
		if _, err := parse(strings.Fields(bad)); err == nil {
			t.Errorf("%q is taken", bad)
		}
	}
}
