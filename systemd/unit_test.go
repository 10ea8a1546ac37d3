package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/host/unit"
	"holdfast/test/tier"
)

const unitFile = "holdfast.service"

// maxExposure is the worst score that systemd-analyze security may give, in
// tenths. The NATS project's own hardened unit scores 17.
const maxExposure = "12"

// TestUnitSettings pins the settings that the binary relies on, or that rely on
// the binary: a change of one needs a change of the other.
func TestUnitSettings(t *testing.T) {
	settings := readUnit(t, unitFile)
	for _, want := range []struct{ key, value, why string }{
		{"Type", "notify", "the process reports readiness"},
		{"NotifyAccess", "main", "nobody else may report it"},
		{"Restart", "always", "the cluster comes back by itself"},
		{"RestartPreventExitStatus", "78", "the exit code of a refusal"},
		{"StartLimitIntervalSec", "0", "systemd must not give up on a node"},
		{"StateDirectory", strings.TrimPrefix(unit.StateDirectory, "/var/lib/"), "commands find the store there"},
		{"ReadWritePaths", "-" + unit.StateDirectory + unit.RecordSuffix, "the node keeps its record there, and starts without it"},
		{"WatchdogSec", "20", "a hung loop is noticed"},
		{"TimeoutStartSec", "60", "finite, or EXTEND_TIMEOUT_USEC has no meaning"},
		{"TimeoutStopSec", "30", "more than stopTimeout in cli"},
		{"ExecStart", "/usr/local/bin/holdfast run --config " + unit.ConfigFile, "the documented command line"},
	} {
		if got := settings[want.key]; !slices.Equal(got, []string{want.value}) {
			t.Errorf("%s: %s=%q, want %q (%s)", unitFile, want.key, got, want.value, want.why)
		}
	}
	if got := strings.Join(settings["RestrictAddressFamilies"], " "); !strings.Contains(got, "AF_UNIX") {
		t.Errorf("%s: RestrictAddressFamilies=%q: readiness cannot be reported without AF_UNIX", unitFile, got)
	}
}

// TestAnalyzeVerify has systemd itself read the unit: unknown keys, bad values.
func TestAnalyzeVerify(t *testing.T) {
	tier.Long(t)
	analyze := tier.Program(t, "systemd-analyze")
	// verify wants the program to exist; any executable stands in for it.
	text, err := os.ReadFile(unitFile)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	unit := filepath.Join(t.TempDir(), unitFile)
	text = []byte(strings.ReplaceAll(string(text), "/usr/local/bin/holdfast", program))
	if err := os.WriteFile(unit, text, 0o644); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(analyze, "verify", "--man=no", unit).CombinedOutput()
	if err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}

// TestAnalyzeSecurity bounds what a taken-over process could reach.
func TestAnalyzeSecurity(t *testing.T) {
	tier.Long(t)
	analyze := tier.Program(t, "systemd-analyze")
	out, err := exec.Command(analyze, "security", "--offline=yes", "--no-pager", "--threshold="+maxExposure, unitFile).CombinedOutput()
	if err != nil {
		t.Errorf("systemd-analyze security: exposure above %s tenths: %v\n%s", maxExposure, err, out)
	}
	if strings.Contains(string(out), "ignoring") {
		t.Errorf("systemd-analyze security ignored a line of the unit:\n%s", out)
	}
}

// readUnit returns the values of every key, in order.
func readUnit(t *testing.T, name string) map[string][]string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	settings := make(map[string][]string)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") || strings.HasPrefix(line, "[") {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok {
			t.Fatalf("%s: not a setting: %q", name, line)
		}
		settings[key] = append(settings[key], value)
	}
	return settings
}

func TestTheProgramKnowsWhichFilesTheUnitMends(t *testing.T) {
	settings, loop := readUnit(t, unitFile), "for file in "+strings.Join(unit.MendedFiles, " ")+";"
	for _, key := range []string{"ExecStartPre", "ExecReload"} {
		if !strings.Contains(settings[key][0], loop) {
			t.Errorf("the first %s lacks %q", key, loop)
		}
	}
}
