package node

import (
	"bytes"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/node/config"
)

// reloadLog is a log that a test reads while the node writes it.
type reloadLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *reloadLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// take returns what was logged since the last call.
func (l *reloadLog) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}

func TestReloadReportsItsOutcome(t *testing.T) {
	dir := t.TempDir()
	systemd, err := net.ListenPacket("unixgram", filepath.Join(dir, "notify"))
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	t.Setenv("NOTIFY_SOCKET", systemd.LocalAddr().String())
	awaitState := func(want string) {
		t.Helper()
		_ = systemd.SetReadDeadline(time.Now().Add(10 * time.Second))
		for message := make([]byte, 4096); ; {
			size, _, err := systemd.ReadFrom(message)
			if err != nil {
				t.Fatalf("systemd was not told %s: %v", want, err)
			}
			if strings.Contains(string(message[:size]), want) {
				return
			}
		}
	}
	file := filepath.Join(dir, "holdfast.toml")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("store = \"data\"\n")
	cfg, err := config.Load(file, config.Overrides{Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	var log reloadLog
	n, err := Start(cfg, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer n.Kill()
	awaitState("READY=1")

	for _, c := range []struct {
		text, logged string
		fails        bool
	}{
		{"store = \"data\"\nstore_limt_mb = 64\n", "holdfast.toml:2: ", true},
		{"store = \"data\"\nstore_limit_mb = 64\n", "need a restart of this node to take effect\" keys=store_limit_mb\n", false},
		{"store = \"data\"\n", "configuration reloaded", false},
	} {
		write(c.text)
		log.take()
		err := n.Reload()
		if logged := log.take(); (err != nil) != c.fails || !strings.Contains(logged, c.logged) {
			t.Errorf("reload of %q: %v; the log lacks %q:\n%s", c.text, err, c.logged, logged)
		}
		awaitState("RELOADING=1\nMONOTONIC_USEC=")
		awaitState("READY=1")
	}
}
