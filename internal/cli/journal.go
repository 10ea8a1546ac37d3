package cli

import (
	"bytes"
	"io"
	"os"
	"strings"

	"github.com/coreos/go-systemd/v22/journal"
)

// logOutput returns standard error. If systemd's journal reads it, each line starts with its
// priority, so that `journalctl -p` can filter the lines (sd-daemon(3)).
func logOutput() io.Writer {
	if journaled() {
		return priorityWriter{os.Stderr}
	}
	return os.Stderr
}

func journaled() bool {
	is, err := journal.StderrIsJournalStream()
	return is && err == nil
}

// priorityWriter adds the priority to the lines of a slog.TextHandler. Each Write is one line.
type priorityWriter struct{ io.Writer }

func (p priorityWriter) Write(line []byte) (int, error) {
	priority := "<6>"
	_, level, _ := bytes.Cut(line, []byte("level=")) // only the timestamp precedes the level
	switch {
	case bytes.HasPrefix(level, []byte("ERROR")):
		priority = "<3>"
	case bytes.HasPrefix(level, []byte("WARN")):
		priority = "<4>"
	case bytes.HasPrefix(level, []byte("DEBUG")):
		priority = "<7>"
	}
	if _, err := p.Writer.Write(append([]byte(priority), line...)); err != nil {
		return 0, err
	}
	return len(line), nil
}

// exitMessage formats the error that ends the process. It may have several lines.
func exitMessage(err error, journaled bool) string {
	text := "holdfast: " + err.Error()
	if journaled {
		text = "<3>" + strings.ReplaceAll(text, "\n", "\n<3>")
	}
	return text
}
