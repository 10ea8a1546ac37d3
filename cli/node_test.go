package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/spf13/cobra"

	"holdfast/cli/internal/site"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// singleNode returns the configuration of a one-node cluster on free ports, and its client address.
func singleNode(t *testing.T) (text, clients string) {
	t.Helper()
	clients, monitor := servers.Address(t), servers.Address(t)
	return fmt.Sprintf("store = 'data'\nnats.listen = %q\nmonitor.listen = %q\n", clients, monitor), clients
}

func TestCheckFindsWhatRunRefuses(t *testing.T) {
	text, _ := singleNode(t)
	file := writeFile(t, "n1.toml", text)
	dir := filepath.Dir(file)
	expect(t, "check -c "+file, 0, "is valid")
	if _, err := os.Stat(filepath.Join(dir, "data")); err == nil {
		t.Error("check created the store")
	}
	expect(t, "health -c "+file, exitFailed, "is it running")
	n := inprocess.StartFile(t, file)
	expect(t, "health --wait 1m -c "+file, 0, "ok")
	expect(t, "check -c "+file, 0, "is valid")
	n.Kill()

	for other, want := range map[string]string{
		text + "name = 'n2'":                   `member "n1"`,
		text + "cluster.name = 'another'":      `cluster "holdfast"`,
		strings.Replace(text, "data", "./", 1): "use an empty directory",
	} {
		file := writeFile(t, filepath.Join(dir, "other.toml"), other)
		expect(t, "check -c "+file, exitFailed, "other.toml:1: ", want)
		code, log := holdfast("run", "--log-format", "json", "-c", file)
		var last struct{ Level, Error string }
		for line := range strings.Lines(log) {
			if err := json.Unmarshal([]byte(line), &last); err != nil {
				t.Errorf("a line of the log is not JSON: %s", line)
			}
		}
		if code != exitRefused || last.Level != "ERROR" || !strings.Contains(last.Error, want) {
			t.Errorf("run: exit code %d\n%s", code, log)
		}
	}
}

func TestTheIncludedFileStoreLimitHolds(t *testing.T) {
	t.Parallel()
	include := writeFile(t, "nats.conf", "jetstream { max_file_store: 20MB, max_memory_store: 1MB }\nlog_file: 'x'\n")
	text, clients := singleNode(t)
	file := writeFile(t, "n1.toml", text+fmt.Sprintf("nats.include = %q", include))
	code, out := holdfast("check", "-c", file)
	if code != 0 || strings.Count(out, "has no effect") != 2 || !strings.Contains(out, "jetstream.max_memory_store in") || !strings.Contains(out, "log_file in") {
		t.Errorf("check: exit code %d\n%s", code, out)
	}
	inprocess.StartFile(t, file)
	expect(t, "health --wait 1m -c "+file, 0)
	nc, err := nats.Connect(clients)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, _ := nc.JetStream(nats.MaxWait(time.Minute))
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S"}); err != nil {
		t.Fatal(err)
	}
	const size = 512 << 10
	stored := 0
	for ; stored <= 20<<20; stored += size {
		if _, err = js.Publish("S", make([]byte, size)); err != nil {
			break
		}
	}
	if stored < 4<<20 || !strings.Contains(fmt.Sprint(err), "insufficient") {
		t.Errorf("stored %d bytes: %v", stored, err)
	}
}

func TestReloadAppliesTheLogLevel(t *testing.T) {
	text, _ := singleNode(t)
	file := writeFile(t, "n1.toml", text+"log.level = 'error'")
	logger := newLogger(t.Output(), config.Log{Level: "error"})
	n := inprocess.FromFile(t, file)
	n.Logger = logger
	n.Start()
	writeFile(t, file, text+"log.level = 'warn'")
	before := logger.Enabled(t.Context(), slog.LevelWarn)
	if err := n.Reload(); err != nil || before || !logger.Enabled(t.Context(), slog.LevelWarn) {
		t.Errorf("the level did not change: %v", err)
	}
}

// frames hands each write to a function.
type frames func(string)

func (f frames) Write(p []byte) (int, error) { f(string(p)); return len(p), nil }

func TestWatchOutlivesTheNode(t *testing.T) {
	t.Parallel()
	text, _ := singleNode(t)
	file := writeFile(t, "n1.toml", text)
	cfg, err := config.Peek(file)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var n *inprocess.Node
	var got []string
	cmd := &cobra.Command{}
	cmd.SetContext(ctx)
	cmd.SetOut(frames(func(frame string) {
		switch got = append(got, frame); len(got) {
		case 1:
			n = inprocess.StartFile(t, file)
		case 2:
			n.Kill()
		default:
			cancel()
		}
	}))
	err = watchStatus(cmd, func() (string, error) { return cfg.Monitor.Listen, nil }, true, time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{`{"error":"contact`, `{"name":"n1",`, `{"error":"contact`} {
		if !strings.HasPrefix(got[i], want) || strings.Count(got[i], "\n") != 1 {
			t.Errorf("update %d: %s", i, got[i])
		}
	}
}

func TestInitMakesAClusterThatServes(t *testing.T) {
	t.Parallel()
	var m servers.Member
	if err := m.ChooseLoopback(); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	line := "init --dir " + dir
	for i := 1; i <= 3; i++ {
		line += fmt.Sprintf(" n%d=%s", i, net.JoinHostPort(m.Host, fmt.Sprint(config.DefaultMeshPort+i)))
	}
	expect(t, line, 0, "holdfast run -c "+dir)
	for i := 1; i <= 3; i++ {
		file := filepath.Join(dir, fmt.Sprint("n", i), site.ConfigFile)
		monitor, err := servers.FreeAddress()
		text, err2 := os.ReadFile(file)
		if err != nil || err2 != nil {
			t.Fatal(err, err2)
		}
		writeFile(t, file, strings.Replace(string(text), fmt.Sprint("127.0.0.1:", site.MonitorPort+i), monitor, 1)) // the only port on a shared address
		inprocess.StartFile(t, file)
		if i == 1 {
			expect(t, "health -c "+file, exitFailed, "not serving")
		}
	}
	file := filepath.Join(dir, "n3", site.ConfigFile)
	expect(t, "health --wait 1m -c "+file, 0, "ok")
	expect(t, "status -c "+file, 0, "n3 of cluster holdfast")
}
