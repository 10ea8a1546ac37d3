package node_test

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// Two accounts without privileges. They need no entry in /etc/passwd.
const (
	serviceUID = 61001
	otherUID   = 61002
)

// guardedRoutes maps each route for operators to the status that they get from a healthy
// node. The commands name a member and a store that do not exist, so they change nothing.
var guardedRoutes = map[string]int{
	"GET /found?without=absent":          http.StatusConflict,
	"POST /found?without=absent":         http.StatusConflict,
	"GET /discard?store=absent":          http.StatusConflict,
	"POST /discard?store=absent":         http.StatusConflict,
	"GET /clients":                       http.StatusOK,
	"POST /clients/disconnect?id=absent": http.StatusOK,
	"GET /debug/pprof/":                  http.StatusOK,
	"GET /debug/pprof/heap":              http.StatusOK,
	"GET /debug/pprof/goroutine?debug=2": http.StatusOK,
	"GET /debug/pprof/profile?seconds=1": http.StatusOK,
}

// Environment variables that turn the test binary into a child process of the test.
const (
	childListens = "HOLDFAST_TEST_CHILD_LISTENS" // on this monitor address
	childAsks    = "HOLDFAST_TEST_CHILD_ASKS"    // the monitor at this address
)

func TestOnlyRootAndTheNodesAccountAreOperators(t *testing.T) {
	t.Parallel()
	if address := os.Getenv(childListens); address != "" {
		runChildNode(t, address)
		return
	}
	if address := os.Getenv(childAsks); address != "" {
		askMonitor(t, address)
		return
	}
	if os.Geteuid() != 0 {
		t.Skip("only root can start processes of other accounts")
	}
	name := t.Name()
	child := func(uid uint32, variable, value string) *exec.Cmd {
		// The path of the binary is not searchable for other accounts; this link is.
		command := exec.Command("/proc/self/exe", "-test.run=^"+name+"$")
		command.Dir, command.Env = "/", []string{variable + "=" + value}
		command.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		return command
	}
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			t.Parallel()
			probe, err := net.Listen("tcp", address)
			if err != nil {
				t.Skipf("this machine cannot listen there: %v", err)
			}
			probe.Close()
			monitor := startChildNode(t, child(serviceUID, childListens, address))
			for _, uid := range []uint32{0, serviceUID, otherUID} {
				if out, err := child(uid, childAsks, monitor).CombinedOutput(); err != nil {
					t.Errorf("as uid %d: %v\n%s", uid, err, out)
				}
			}
		})
	}
}

// startChildNode returns the monitor address of a node that runs until the test ends.
func startChildNode(t *testing.T, child *exec.Cmd) (monitor string) {
	t.Helper()
	stdin, err := child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Skipf("cannot start a process of another account: %v", err)
	}
	t.Cleanup(func() {
		stdin.Close()
		out, _ := io.ReadAll(stdout)
		if err := child.Wait(); err != nil {
			t.Errorf("the node: %v\n%s", err, out)
		}
	})
	if _, err := fmt.Fscanf(stdout, "monitor %s\n", &monitor); err != nil {
		t.Fatalf("the node did not start: %v", err)
	}
	return monitor
}

// runChildNode runs a node until standard input ends.
func runChildNode(t *testing.T, monitor string) {
	n := inprocess.New(t, servers.Cluster{})
	n.Overrides.Monitor = monitor
	n.Start()
	n.AwaitServing()
	fmt.Println("monitor", n.MonitorAddr())
	io.Copy(io.Discard, os.Stdin)
}

// askMonitor checks what this process's account gets: from plain requests, as curl sends
// them, and from the commands.
func askMonitor(t *testing.T, monitor string) {
	refused := os.Geteuid() == otherUID
	expect := func(route string, want int) {
		method, path, _ := strings.Cut(route, " ")
		request, err := http.NewRequest(method, "http://"+monitor+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if body, _ := io.ReadAll(response.Body); response.StatusCode != want {
			t.Errorf("%s: %d %.100q, want %d", route, response.StatusCode, body, want)
		}
	}
	for _, route := range []string{"GET /healthz", "GET /status", "GET /metrics"} {
		expect(route, http.StatusOK)
	}
	for route, want := range guardedRoutes {
		if refused {
			want = http.StatusForbidden
		}
		expect(route, want)
	}
	var status, events strings.Builder
	if err := errors.Join(node.PrintStatus(&status, monitor, false), node.PrintEvents(&events, monitor, time.Time{}, false)); err != nil {
		t.Error(err)
	}
	if strings.Contains(status.String(), "sudo holdfast status") != refused || strings.Contains(events.String(), "sudo holdfast events") != refused {
		t.Errorf("uid %d reads:\n%s%s", os.Geteuid(), &status, &events)
	}
	decline := func(string) bool { return false }
	remedy := fmt.Sprintf("only root and the node's own account (uid %d) may do this; the request came from uid %d: run the command again with sudo", serviceUID, otherUID)
	for _, err := range []error{node.RequestFound(io.Discard, monitor, "absent", decline), node.RequestDiscard(io.Discard, monitor, "absent", decline)} {
		if err == nil || strings.Contains(err.Error(), remedy) != refused {
			t.Errorf("a command says: %v", err)
		}
	}
}
