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
func TestEveryKindOfLoadRuns(t *testing.T) {
	tier.Long(t)
	mosquitto, err := filepath.Abs(tier.Program(t, "mosquitto", "/usr/sbin/mosquitto", "../../.tools/mosquitto/usr/sbin/mosquitto"))
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Dir(mosquitto))
	kinds := []string{
		"qos1-fan", "qos1-lone", "qos2-many", "qos0-lone", "connect", "retained", "memory-5k", "absent-5k",
		"backlog-one", "backlog-long", "bridge-memory", "bridge-near", "failover",
	}
	o := options{only: kinds, length: 50 * time.Millisecond, rounds: 1, dir: t.TempDir(), scale: 100}
	o.binary = filepath.Join(o.dir, "holdfast")
	if err := servers.Build(t.Context(), "", o.binary, servers.Targets[0].Source); err != nil {
		t.Fatal(err)
	}
	var table strings.Builder
	if err := run(t.Context(), o, &table); err != nil {
		t.Fatal(err)
	}
	const headerLines = 2
	if rows := strings.Count(table.String(), "\n") - headerLines; rows != len(kinds) {
		t.Errorf("the table has %d rows for %d loads:\n%s", rows, len(kinds), table.String())
	}
}
