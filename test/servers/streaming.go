package servers

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
)

// StreamingServer returns the path of the nats-streaming-server that `make tools` has built in the
// module around the working directory, or else of the one in PATH.
func StreamingServer() (string, error) {
	const name = "nats-streaming-server"
	for directory, _ := os.Getwd(); directory != filepath.Dir(directory); directory = filepath.Dir(directory) {
		if _, err := os.Stat(filepath.Join(directory, "go.mod")); err == nil {
			if program, err := exec.LookPath(filepath.Join(directory, ".tools", "streaming", name)); err == nil {
				return program, nil
			}
			break
		}
	}
	if program, err := exec.LookPath(name); err == nil {
		return program, nil
	}
	return "", errors.New(name + " is not installed; run make tools")
}
