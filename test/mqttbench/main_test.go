package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
	"holdfast/test/tier"
)

// A load fails unless its subscribers get each message exactly once.
func TestEveryLoadRuns(t *testing.T) {
	tier.Long(t)
	mosquitto, err := filepath.Abs(tier.Program(t, "mosquitto", "/usr/sbin/mosquitto", "../../.tools/mosquitto/usr/sbin/mosquitto"))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(mosquitto))
	o := options{only: []string{""}, length: 50 * time.Millisecond, rounds: 1, dir: t.TempDir(), scale: 100}
	o.binary = filepath.Join(o.dir, "holdfast")
	if err := servers.Build(t.Context(), "", o.binary, servers.Targets[0].Source); err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	if err := run(t.Context(), o, &table); err != nil {
		t.Fatal(err)
	}
	for _, l := range loads {
		if !strings.Contains(table.String(), "| "+l.title+" | ") || strings.Contains(table.String(), l.title+" | 0/s") {
			t.Errorf("the table has no figure for %q:\n%s", l.title, table.String())
		}
	}
}
