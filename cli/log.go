package cli

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-systemd/v22/journal"

	"holdfast/node/config"
)

// logHandler is a handler whose level a reload can change.
type logHandler struct {
	slog.Handler
	level *slog.LevelVar
}

// SetLevel is called by the node when it reloads its configuration.
func (h logHandler) SetLevel(level slog.Level) { h.level.Set(level) }

// newLogger returns a logger that writes to standard error, which out stands for. If systemd's
// journal reads it, each line starts with its priority, so that `journalctl -p` can filter the
// lines (sd-daemon(3)).
func newLogger(out io.Writer, settings config.Log) *slog.Logger {
	if journaled() {
		out = priorityWriter{out}
	}
	level := new(slog.LevelVar)
	level.Set(settings.MinLevel())
	if settings.Format == config.LogJSON {
		return slog.New(logHandler{slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText}), level})
	}
	return slog.New(logHandler{slog.NewTextHandler(out, &slog.HandlerOptions{Level: level}), level})
}

// counterKeys are numbers in every JSON line, although the membership core reports them as text. Log
// stores refuse a key whose type changes.
var counterKeys = []string{"term", "epoch", "index", "boot", "last", "bytes"}

// asInText gives IDs, addresses and durations the form that they have in the text log and in the
// status. JSON would show a store ID as a number that many parsers round.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if _, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		a.Value = slog.StringValue(a.Value.String())
	}
	if a.Value.Kind() == slog.KindString && slices.Contains(counterKeys, a.Key) {
		if number, err := strconv.ParseUint(a.Value.String(), 10, 64); err == nil {
			a.Value = slog.Uint64Value(number)
		}
	}
	return a
}

// loggedError is an error that ends the process and is in the log already.
type loggedError struct{ error }

func (e loggedError) Unwrap() error { return e.error }

func journaled() bool {
	is, err := journal.StderrIsJournalStream()
	return is && err == nil
}

// priorityWriter adds the priority to the lines of a text or JSON handler. Each Write is one line.
type priorityWriter struct{ io.Writer }

func (p priorityWriter) Write(line []byte) (int, error) {
	priority := "<6>"
	_, level, _ := bytes.Cut(line, []byte("level")) // only the timestamp precedes the level
	level = bytes.TrimLeft(level, `=":`)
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
