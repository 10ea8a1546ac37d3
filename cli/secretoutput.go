package cli

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// holdingSignals lets a change of passwords run to its end, or undo itself. A process that ended halfway would leave hashes whose
// passwords nobody has. After a success, a held signal ends the process, so that a shell's loop stops too. An error says more
// than the signal.
func holdingSignals(change func() error) error {
	held, brokenPipe := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(held, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	signal.Notify(brokenPipe, syscall.SIGPIPE) // the write fails instead
	err := change()
	signal.Stop(brokenPipe)
	signal.Stop(held)
	if err == nil && len(held) > 0 {
		raise((<-held).(syscall.Signal))
	}
	return err
}

// raise sends a signal to this thread, so that it takes effect before the process can exit by itself.
func raise(s syscall.Signal) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = syscall.Tgkill(os.Getpid(), syscall.Gettid(), s) // the thread exists
}

// printPasswords writes a text that may have the only copy of new passwords. After an error, the caller must undo its change.
func printPasswords(out io.Writer, text string) error {
	if _, err := io.WriteString(out, text); err != nil {
		return fmt.Errorf("cannot print the result: %w; send the output to another place", err)
	}
	return nil
}
