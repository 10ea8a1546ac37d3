package cli

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

// holdSignals lets a change of passwords run to its end, or undo itself, until the caller calls the result.
// A process that ended halfway would leave hashes whose passwords nobody has. A held signal then ends the process, so that
// a shell's loop stops too.
func holdSignals() (release func()) {
	held, brokenPipe := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(held, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
	signal.Notify(brokenPipe, syscall.SIGPIPE) // the write fails instead, with an error that says more
	return func() {
		signal.Stop(brokenPipe)
		signal.Stop(held)
		if len(held) > 0 {
			raise((<-held).(syscall.Signal))
		}
	}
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
