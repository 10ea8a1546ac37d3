package node_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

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
		_ = systemd.SetReadDeadline(time.Now().Add(servers.Timeout))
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
	n := inprocess.FromFile(t, file)
	n.Overrides = config.Overrides{Listen: "127.0.0.1:0", Monitor: "127.0.0.1:0"}
	n.Start()
	awaitState("READY=1")

	for _, c := range []struct {
		text, logged string
		fails        bool
	}{
		{"store = \"data\"\nstore_limt_mb = 64\n", "holdfast.toml:2: ", true},
		{"store = \"data\"\nscrub_mb_per_s = 64\n", "need a restart of this node to take effect\" keys=scrub_mb_per_s\n", false},
		{"store = \"data\"\n", "configuration reloaded", false},
	} {
		write(c.text)
		before := len(n.Log.String())
		err := n.Reload()
		if logged := n.Log.String()[before:]; (err != nil) != c.fails || !strings.Contains(logged, c.logged) {
			t.Errorf("reload of %q: %v; the log lacks %q:\n%s", c.text, err, c.logged, logged)
		}
		awaitState("RELOADING=1\nMONOTONIC_USEC=")
		awaitState("READY=1")
	}
}
