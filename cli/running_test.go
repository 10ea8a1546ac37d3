package cli

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/internal/host/unit"
	"holdfast/node/config"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/tier"
)

func TestCommandsFindTheRunningNodeWhateverItsFileSays(t *testing.T) {
	t.Parallel()
	text := func(store, clients, monitor string) string {
		return fmt.Sprintf("name = 'n1'\nstore = %q\nnats.listen = %q\nmonitor.listen = %q\n", store, clients, monitor)
	}
	clients, unused := servers.Address(t), servers.Address(t)
	file := writeFile(t, "holdfast.toml", text("data", clients, "127.0.0.1:0"))
	store := filepath.Join(filepath.Dir(file), "data")
	n := inprocess.StartFile(t, file)
	neighbour, _ := singleNode(t)
	inprocess.StartFile(t, writeFile(t, "holdfast.toml", neighbour))
	finds := func(name, file string) {
		t.Helper()
		monitor, _ := config.RunningMonitor(file)
		equal(t, name+": the monitor", monitor, n.MonitorAddr().String())
		equal(t, name+": the clients' address", sure(clientAddress(file)), clients)
		expect(t, "health --wait 1m -c "+file, 0, "ok")
	}

	finds("a free port", file)
	finds("all edited", writeFile(t, file, text("moved", servers.Address(t), unused)))
	finds("broken", writeFile(t, file, "[monitor"))
	finds("a copy with other ports", writeFile(t, "copy", text(store, servers.Address(t), unused)))
	finds("a copy with another store", writeFile(t, "copy", text("moved", clients, unused)))
	finds("a copy without its include", writeFile(t, "copy", "include = ['site.toml']\n"+text("data", clients, unused)))
	expect(t, "health -c "+writeFile(t, "stopped.toml", text("data", servers.Address(t), unused)), exitFailed, unused, "is it running")

	n.Kill()
	expect(t, "health -c "+writeFile(t, file, text("data", clients, unused)), exitFailed, unused, "is it running")
}

func TestCheckAsksTheRunningNodeAfterItsMonitorWasEdited(t *testing.T) {
	t.Parallel()
	const text = "store = 'data'\nnats.listen = '127.0.0.1:0'\nmonitor.listen = %q\n"
	file := writeFile(t, "holdfast.toml", fmt.Sprintf(text, servers.Address(t)))
	inprocess.StartFile(t, file)
	expect(t, "health --wait 1m -c "+file, 0, "ok")
	writeFile(t, file, fmt.Sprintf(text, servers.Address(t)))
	code, out := holdfast("check", "-c", file)
	if code != 0 || strings.Contains(out, "not compared") {
		t.Errorf("exit code %d\n%s", code, out)
	}
}

// The test needs the standard ports, so it runs itself again in a network namespace of its own.
func TestAnIncludedMonitorOnTheStandardPortWorksAsItIs(t *testing.T) {
	if !tier.HasOwnMachine(t) {
		return
	}
	get := func(url string) int {
		code, _, err := servers.Fetch(url, time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		return code
	}
	for _, included := range []string{`http: "127.0.0.1:8222"`, `http: localhost:8222`, `http: "0.0.0.0:8222"`, `monitor_port: 8222`} {
		file := writeFile(t, "holdfast.toml", fmt.Sprintf("store = 'data'\nnats.include = %q\n", writeFile(t, "nats.conf", included)))
		expect(t, "check -c "+file, 0, "is valid")
		n := inprocess.StartFile(t, file)
		expect(t, "health --wait 1m", 0, "ok")
		expect(t, "status -c "+file, 0, "n1")
		equal(t, "the monitor", n.MonitorAddr().String(), "127.0.0.1:8221")
		equal(t, "the server's page", get("http://127.0.0.1:8222/connz"), http.StatusOK)
		for _, page := range []string{"status", "metrics", "backup", "debug/pprof/"} {
			equal(t, page+" on the server's monitor", get("http://127.0.0.1:8222/"+page), http.StatusNotFound)
		}
		expect(t, "check -c "+writeFile(t, file, string(sure(os.ReadFile(file)))+"monitor.listen = '127.0.0.1:8222'"), exitFailed, "the same port")
		n.Kill()
	}

	installService(t, "store = 'data'\nmonitor.listen = '127.0.0.1:9000'\n")
	inprocess.StartFile(t, unit.ConfigFile)
	expect(t, "health --wait 1m", 0, "ok")
}
