package cli

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"holdfast/node/config"
	"holdfast/protocol"
)

func TestLinesBeginWithTheirPriority(t *testing.T) {
	var out strings.Builder
	logger := slog.New(slog.NewTextHandler(priorityWriter{&out}, &slog.HandlerOptions{Level: slog.LevelDebug}))
	logger.Error("e")
	logger.With("part", "nats").Warn("w", "text", "level=ERROR")
	logger.Info("i")
	logger.Debug("d")
	out.WriteString(exitMessage(errors.Join(errors.New("one"), errors.New("two")), true))
	var got []string
	for line := range strings.Lines(out.String()) {
		got = append(got, line[:3])
	}
	if want := "<3> <4> <6> <7> <3> <3>"; strings.Join(got, " ") != want {
		t.Errorf("the lines begin with %s, want %s:\n%s", got, want, out.String())
	}
}

func TestJSONLinesHaveTheirPriorityAndReadableValues(t *testing.T) {
	var out strings.Builder
	newLogger(priorityWriter{&out}, config.Log{Format: config.LogJSON}).Warn("w", "store", protocol.StoreID(1<<63+1), "took", time.Second, "bytes", 7, "term", "2", "member", "3")
	if want := `"level":"WARN","msg":"w","store":"8000000000000001","took":"1s","bytes":7,"term":2,"member":"3"}`; !strings.HasPrefix(out.String(), `<4>{"time":"`) || !strings.Contains(out.String(), want) {
		t.Errorf("%s lacks %s", &out, want)
	}
}
