package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/cli/internal/deploy"
)

func TestDeployTakesSeveralDirectories(t *testing.T) {
	t.Chdir(t.TempDir())
	// This ssh reaches nothing, and names its arguments as the reason.
	ssh := writeFile(t, "ssh", "#!/bin/sh\necho \"no route with $*\" >&2\nexit 255\n")
	if err := os.Chmod(ssh, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Dir(ssh))
	expect(t, "init --open --dir north n1=north.test", 0)
	expect(t, "init --open --dir south n1=south.test", 0)

	expect(t, "deploy north south --fetch", exitUsage, "--fetch works on one directory")
	expect(t, "deploy north south --restore", exitUsage, "--restore works on one directory")
	expect(t, "deploy north south --parallel 0", exitUsage, "--parallel 0")
	expect(t, "deploy north --dir south", exitUsage, `unexpected argument "north"`)
	expect(t, "deploy north south ./north", exitFailed, "north and north are the same site")
	expect(t, "deploy north south", exitFailed, "2 sites offline: north, south\n", "BatchMode=yes", "\nsouth  offline", "not done: 2 of 2 sites")
	_, withFlag := holdfast("deploy", "--dir", "north", "--dry-run")
	if code, text := holdfast("deploy", "north", "--dry-run"); code != exitFailed || strings.Count(text, "\n") != strings.Count(withFlag, "\n") || strings.Contains(text, "BatchMode") {
		t.Errorf("one directory gives %d and:\n%s\nwant as with --dir:\n%s", code, text, withFlag)
	}

	var stdout, stderr strings.Builder
	root := newRoot("1.2.3")
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	equal(t, "the exit code", execute(root, []string{"deploy", "--json", "south", "north"}), exitFailed)
	var results deploy.Results
	if err := json.Unmarshal([]byte(stdout.String()), &results); err != nil || results.Done || results.Counts[deploy.Offline] != 2 || results.Sites[0].Site != "south" {
		t.Errorf("%v in:\n%s", err, &stdout)
	}
	if !strings.Contains(stderr.String(), "north: offline") {
		t.Errorf("the progress is:\n%s", &stderr)
	}
}
