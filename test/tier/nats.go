package tier

import (
	"os"
	"path/filepath"
	"testing"
)

// NATS returns all variables for a shell that runs the nats command, or calls [Missing]. The version that `make tools`
// has built comes first in PATH. The shell has a new home and none of the caller's variables, so the command finds no
// context or URL of another server.
func NATS(t testing.TB) []string {
	t.Helper()
	directory, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for ; directory != filepath.Dir(directory); directory = filepath.Dir(directory) {
		if _, err := os.Stat(filepath.Join(directory, "go.mod")); err == nil {
			break
		}
	}
	program := Program(t, filepath.Join(directory, ".tools", "nats", "nats"), "nats")
	return []string{"PATH=" + filepath.Dir(program) + ":" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "GORACE=" + os.Getenv("GORACE")}
}
