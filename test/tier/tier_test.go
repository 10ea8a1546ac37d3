package tier

import (
	"flag"
	"os"
	"testing"
)

// recorder notes how a test would have ended.
type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Skipf(string, ...any)  { r.outcome = "skipped" }
func (r *recorder) Fatalf(string, ...any) { r.outcome = "failed" }

func setFlag(t *testing.T, name, value string) {
	before := flag.Lookup(name).Value.String()
	t.Cleanup(func() { _ = flag.Set(name, before) })
	err := flag.Set(name, value)
	if err != nil {
		t.Fatal(err)
	}
}

func TestAQuickTestFailsIfItAsksForAnInstalledProgram(t *testing.T) {
	setFlag(t, "test.short", "true")
	r := &recorder{TB: t}
	Program(r, os.Args[0])
	if r.outcome != "failed" {
		t.Errorf("outcome %q", r.outcome)
	}
}

func TestAMissingProgramFailsOnlyWhereToolsAreRequired(t *testing.T) {
	setFlag(t, "test.short", "false")
	t.Setenv("PATH", t.TempDir())
	for required, want := range map[string]string{"": "skipped", "0": "skipped", "1": "failed"} {
		t.Setenv("HOLDFAST_REQUIRE_TOOLS", required)
		r := &recorder{TB: t}
		path := Program(r, "absent", os.Args[0])
		if path != os.Args[0] || r.outcome != "" {
			t.Errorf("with an alternative that exists: path %q, outcome %q", path, r.outcome)
		}
		Program(r, "absent")
		if r.outcome != want {
			t.Errorf("HOLDFAST_REQUIRE_TOOLS=%s: outcome %q, want %q", required, r.outcome, want)
		}
	}
}
