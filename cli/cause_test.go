package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/cli/internal/site"
	"holdfast/internal/host/mounts"
	"holdfast/internal/host/unit"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

func TestCheckJudgesThePlaceOfTheStore(t *testing.T) {
	check := func(store string) string {
		return "check -c " + writeFile(t, "n1.toml", fmt.Sprintf("\nstore = %q", store))
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink("/dev/shm", link); err != nil {
		t.Fatal(err)
	}
	for _, store := range []string{"/dev/shm/holdfast-absent", "/tmp/holdfast-absent/a", "/var/tmp/holdfast-absent", link + "/holdfast-absent"} {
		expect(t, check(store), 0, "warning: ", "n1.toml:2: ", "the system may erase this directory", "is valid")
	}
	if code, out := holdfast(strings.Fields(check(unit.StateDirectory + "/absent"))...); code != 0 || strings.Contains(out, "warning") != mounts.MayRevert(unit.StateDirectory) {
		t.Errorf("the service's directory: exit code %d\n%s", code, out)
	}
	expect(t, check("/proc/holdfast"), exitFailed, "n1.toml:2: the node cannot write its store")
	expect(t, check(writeFile(t, "file", "")+"/store"), exitFailed, "file is not a directory")
	if os.Geteuid() != 0 {
		expect(t, check("/usr/holdfast"), exitFailed, "n1.toml:2: this account cannot write the store")
	}
}

func TestCheckJudgesTheArchive(t *testing.T) {
	check := func(keys string) string { return "check -c " + writeFile(t, "n1.toml", "[archive]\n"+keys) }
	expect(t, check(`dir = "/var/tmp/holdfast-absent"`), 0, "warning: ", "the archive /var/tmp/holdfast-absent is below /var/tmp", "is valid")
	expect(t, check(`dir = "/proc/holdfast"`), 0, "warning: ", "the node cannot write its archive", "is valid")
	expect(t, check("dir = 's3://backups/edge-1'\nkeep = 0"), exitFailed, "n1.toml:2: ", `write url = "s3://`, "n1.toml:3: ", `such as "14d"`)

	defer func(table string) { mounts.Table = table }(mounts.Table)
	mounts.Table = writeFile(t, "fstab", "/dev/sdz1 /mnt/holdfast-absent ext4 nofail 0 2\n")
	withoutData := writeFile(t, "n1.toml", fmt.Sprintf("store = %q\n[archive]\ndir = '/mnt/holdfast-absent/archive'", t.TempDir()))
	expect(t, "check -c "+withoutData, exitFailed, "/mnt/holdfast-absent is not mounted", "the next start waits")
}

func TestCheckWarnsOfAFileThatABootErases(t *testing.T) {
	writeBelow := func(parent, text string) string {
		dir, err := os.MkdirTemp(parent, "holdfast-test-")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { os.RemoveAll(dir) })
		file := filepath.Join(dir, "n1.toml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	include := writeBelow("/dev/shm", "")
	file := writeBelow("/var/tmp", fmt.Sprintf("include = [%q]", include))
	expect(t, "check -c "+file, 0, "the file "+include+" is on the RAM disk /dev/shm", "is valid")
	expect(t, "step places "+file+" "+include, 0, file+`":{"fate":"private"`, include+`":{"fate":"memory"`)
}

func TestCommandsRecognizeAWrongPort(t *testing.T) {
	t.Parallel()
	text, clients := singleNode(t)
	mesh, err := servers.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	inprocess.StartFile(t, writeFile(t, "n1.toml", text+fmt.Sprintf("cluster.listen = %q", mesh)))
	for _, command := range []string{"status", "status --json", "health", "upgrade", "backup --file " + t.TempDir() + "/backup"} {
		expect(t, command+" --monitor "+clients, exitFailed, "it is a port for NATS clients or routes", "8222")
		expect(t, command+" --monitor "+mesh, exitFailed, "monitor.listen address")
	}
	for _, handler := range []http.HandlerFunc{http.NotFound, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") }} {
		other := httptest.NewServer(handler)
		for _, command := range []string{"status", "status --json", "health"} {
			expect(t, command+" --monitor "+other.URL, exitFailed, "it is another HTTP server")
		}
		other.Close()
	}
}

// The steps are those of docs/operate/security.md, on the files of init.
func TestAPasswordClosesTheOpenPort(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	expect(t, "init --dir "+dir+" n1=127.0.0.1", 0)
	file, include := filepath.Join(dir, "n1", site.ConfigFile), filepath.Join(dir, "n1", site.NATSFile)
	monitor, err := servers.FreeAddress()
	written, err2 := os.ReadFile(file)
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	// The node takes this spelling for the name of a network address, and yet listens on loopback.
	text := strings.NewReplacer("127.0.0.1:4222", "LOCALHOST:0", "127.0.0.1:8222", monitor, "127.0.0.1:7422", "127.0.0.1:0", "127.0.0.1:6222", "127.0.0.1:0").Replace(string(written))
	writeFile(t, file, text)
	const warning = "without authentication"
	expect(t, "check -c "+file, 0, "warning: ", warning)

	n := inprocess.StartFile(t, file)
	logged := n.Log.Count
	expectOpen := func(open bool, wantLogged int) {
		t.Helper()
		if err := servers.Await(t.Context(), time.Minute, 10*time.Millisecond, func() error {
			if _, out := holdfast("status", "-c", file); strings.Contains(out, warning) != open {
				return fmt.Errorf("the status is\n%s", out)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		connection, err := nats.Connect(n.ClientURL())
		if connection.Close(); (err == nil) != open || logged(warning) != wantLogged {
			t.Fatalf("a client without a password: %v; the log has %d warnings, want %d", err, logged(warning), wantLogged)
		}
	}
	reload := func() {
		t.Helper()
		if err := n.Reload(); err != nil {
			t.Fatal(err)
		}
	}
	expectOpen(true, 1)
	writeFile(t, include, `authorization { users: [{ user: app, password: "a long random text" }] }`)
	reload()
	expectOpen(false, 1)

	writeFile(t, file, strings.Replace(text, "\ninclude", "\n#include", 1)) // as an earlier init wrote it
	expect(t, "check -c "+file, 1, "nats.conf is not read", warning, "the last user is gone")
	expect(t, "reload --allow-loss -c "+file, 0)
	expectOpen(true, 2)
	if logged("nats.conf is not read") != 1 {
		t.Errorf("the reload does not name the unread file:\n%s", n.Log)
	}
}
