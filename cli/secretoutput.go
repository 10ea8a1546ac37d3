package cli

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// ignoreSignals lets a change of passwords run to its end, or undo itself, until the caller calls the result.
// A process that ended halfway would leave hashes whose passwords nobody has.
func ignoreSignals() (stop func()) {
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	return func() { signal.Stop(ignored) }
}

// printPasswords writes a text that may have the only copy of new passwords. After an error, the caller must undo its change.
func printPasswords(out io.Writer, text string) error {
	if _, err := io.WriteString(out, text); err != nil {
		return fmt.Errorf("cannot print the result: %w; send the output to another place", err)
	}
	return nil
}
