package remote

import (
	"bytes"
	"os/exec"
	"testing"
)

// ssh turns SIGTERM into its own exit code only once it has set up its handlers.
func TestAnSSHThatASignalEndsIsALostConnection(t *testing.T) {
	for script, isLost := range map[string]bool{"kill -TERM $$": true, "kill -KILL $$": true, "exit 255": true, "exit 1": false} {
		err := failure(exec.Command("sh", "-c", script).Run(), new(bytes.Buffer))
		if isUnreachable(err) != isLost {
			t.Errorf("after %q: %v; a lost connection: %v, want %v", script, err, !isLost, isLost)
		}
	}
}
