package remote

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestACommandUsesSudoOnlyIfThatNeedsNoPassword(t *testing.T) {
	for sudo, want := range map[string]string{`shift; WHO=root exec "$@"`: "root: status\n", "echo a password is required >&2; exit 1": "pi: status\n"} {
		programs := t.TempDir()
		for name, script := range map[string]string{"sudo": sudo, "id": "echo 1000", "holdfast": `echo "$WHO: $*"`} {
			if err := os.WriteFile(filepath.Join(programs, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		command := exec.Command("sh", "-c", asRootIfAllowed+"holdfast status")
		command.Env = []string{"WHO=pi", "PATH=" + programs + ":" + os.Getenv("PATH")}
		if got, err := command.CombinedOutput(); err != nil || string(got) != want {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}
