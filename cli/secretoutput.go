package cli

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
)

// printPasswords writes a text that may have the only copy of new passwords. After an error, the caller must undo its change.
func printPasswords(out io.Writer, text string) error {
	brokenPipe := make(chan os.Signal, 1) // the signal would otherwise end the process before it can undo anything
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	defer signal.Stop(brokenPipe)
	if _, err := io.WriteString(out, text); err != nil {
		return fmt.Errorf("cannot print the result: %w; send the output to another place", err)
	}
	return nil
}
