package systemd

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/test/tier"
)

func TestSystemdAcceptsTheBackupUnits(t *testing.T) {
	tier.Long(t)
	arguments := []string{"verify", "--man=no"}
	dir := t.TempDir() // systemd would also read the other units beside them
	for _, name := range []string{"holdfast-backup.service", "holdfast-backup.timer", "holdfast-backup-dir.service", "holdfast-backup-dir.timer", "holdfast-backup-failed@.service"} {
		text, err := os.ReadFile(name)
		if err == nil { // systemd checks that the program exists
			text = bytes.ReplaceAll(text, []byte("=/usr/local/bin/holdfast"), []byte("=/bin/true"))
			err = os.WriteFile(filepath.Join(dir, name), text, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		arguments = append(arguments, filepath.Join(dir, name))
	}
	if out, err := exec.Command(tier.Program(t, "systemd-analyze"), arguments...).CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("systemd-analyze verify: %v\n%s", err, out)
	}
}

func TestTheBackupUnitsNeedTheMountOfTheirDirectory(t *testing.T) {
	for _, name := range []string{"holdfast-backup.service", "holdfast-backup-dir.service"} {
		settings := readUnit(t, name)
		written := strings.TrimPrefix(settings["ReadWritePaths"][0], "-")
		if got := settings["RequiresMountsFor"]; !slices.Contains(got, written) {
			t.Errorf("%s: RequiresMountsFor=%q, want %s", name, got, written)
		}
	}
}

func TestABackupUnitSetsAndClearsOnlyItsOwnFailure(t *testing.T) {
	sets := readUnit(t, "holdfast-backup-failed@.service")["ExecStart"]
	for _, name := range []string{"holdfast-backup.service", "holdfast-backup-dir.service"} {
		settings := readUnit(t, name)
		got := slices.Concat(settings["OnFailure"], sets, settings["ExecStartPost"])
		want := []string{"holdfast-backup-failed@%N.service", "/bin/touch /var/lib/%i.failed", "+/bin/rm -f /var/lib/%N.failed"}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
