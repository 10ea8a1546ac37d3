package node

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/node/config"
)

func TestOnlyThisMachineGivesOrders(t *testing.T) {
	handler := fromThisMachine(func(http.ResponseWriter, *http.Request) {})
	for _, c := range []struct {
		from, to string
		want     int
	}{
		{"127.0.0.1:4000", "127.0.0.1:8222", http.StatusOK},
		{"127.3.2.1:4000", "127.0.0.1:8222", http.StatusOK},
		{"[::1]:4000", "[::1]:8222", http.StatusOK},
		{"10.0.0.1:4000", "10.0.0.1:8222", http.StatusOK},
		{"[::ffff:10.0.0.1]:4000", "10.0.0.1:8222", http.StatusOK},
		{"[fe80::1%eth0]:4000", "[fe80::1%eth0]:8222", http.StatusOK},
		{"10.0.0.2:4000", "10.0.0.1:8222", http.StatusForbidden},
		{"[fe80::2%eth0]:4000", "[fe80::1%eth0]:8222", http.StatusForbidden},
		{"nonsense", "nonsense", http.StatusForbidden},
	} {
		address, err := net.ResolveTCPAddr("tcp", c.to)
		if err != nil {
			address = nil
		}
		request := httptest.NewRequestWithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, net.Addr(address)), http.MethodPost, "/found", nil)
		request.RemoteAddr, request.Host = c.from, c.to
		answer := httptest.NewRecorder()
		handler(answer, request)
		if answer.Code != c.want {
			t.Errorf("from %s to %s: %d, want %d", c.from, c.to, answer.Code, c.want)
		}
	}
}

// A browser here passes on what pages from anywhere ask, also under a name that leads here.
func TestWebPagesGiveNoOrders(t *testing.T) {
	handler := fromThisMachine(func(http.ResponseWriter, *http.Request) {})
	for _, c := range []struct {
		host, origin string
		want         int
	}{
		{"127.0.0.1:8222", "", http.StatusOK},
		{"127.0.0.1", "", http.StatusOK},
		{"[::1]:8222", "", http.StatusOK},
		{"localhost:8222", "", http.StatusOK},
		{"127.0.0.1:8222", "http://page.example", http.StatusForbidden},
		{"127.0.0.1:8222", "null", http.StatusForbidden},
		{"page.example:8222", "http://page.example:8222", http.StatusForbidden},
		{"page.example:8222", "", http.StatusForbidden},
	} {
		request := httptest.NewRequest(http.MethodPost, "/found?without=n2", nil)
		request.RemoteAddr, request.Host = "127.0.0.1:4000", c.host
		if c.origin != "" {
			request.Header.Set("Origin", c.origin)
		}
		answer := httptest.NewRecorder()
		if handler(answer, request); answer.Code != c.want {
			t.Errorf("to %s from the page %q: %d, want %d", c.host, c.origin, answer.Code, c.want)
		}
	}
}

// The commands work whatever name monitor.listen gives the node.
func TestCommandsDoNotNameTheNode(t *testing.T) {
	node := httptest.NewServer(fromThisMachine(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host) }))
	defer node.Close()
	if host, err := ask(node.Listener.Addr().String(), http.MethodPost, "/found", nil); err != nil || string(host) != "localhost" {
		t.Errorf("asked %s: %v", host, err)
	}
}

// Nor do they wait for a store that is being opened.
func TestCommandsDoNotWaitForTheStart(t *testing.T) {
	n := &Node{mail: newMailbox(), done: make(chan struct{})}
	close(n.done) // or it would wait for ever
	mux := http.NewServeMux()
	n.serveOperator(mux)
	monitor := serveGuarded(t, mux)
	for _, path := range []string{"/found", "/discard"} {
		if _, err := ask(monitor, http.MethodGet, path, nil); err == nil || !strings.Contains(err.Error(), "starting") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// A loop that waits for the disk says nothing new: what it said last does not hold.
func TestHangingLoopIsNotHealthy(t *testing.T) {
	for _, c := range []struct {
		silent time.Duration
		want   int
	}{{silence / 2, http.StatusOK}, {2 * silence, http.StatusServiceUnavailable}} {
		n := &Node{started: time.Now().Add(-time.Minute)}
		n.snapshot.Store(&Status{Serving: true, UptimeSeconds: (time.Minute - c.silent).Seconds()})
		answer := httptest.NewRecorder()
		n.serveHealth(answer, nil)
		if answer.Code != c.want {
			t.Errorf("silent for %v: %d %s", c.silent, answer.Code, answer.Body)
		}
	}
}

// scrape is what Prometheus gets of a node with that status.
func scrape(status *Status) string {
	n := &Node{config: config.Default(), started: time.Now()}
	n.snapshot.Store(status)
	var out strings.Builder
	n.writeMetrics(&out, n.metrics())
	return out.String()
}

// Zeros would accuse the other members while a large store is checked at the start.
func TestANodeThatStartsOnlySaysThatItDoesNotServe(t *testing.T) {
	if got := scrape(nil); got != "holdfast_serving 0\n" {
		t.Error(got)
	}
}

// A member whose disk hangs serves through the others, and raises no alarm.
func TestWhoeverWaitsSaysSoToPrometheus(t *testing.T) {
	for waiting, want := range map[string]string{"": "holdfast_waiting 0\n", "a write has waited 12 s for the disk": "holdfast_waiting 1\n"} {
		if got := scrape(&Status{Serving: true, Waiting: waiting}); !strings.Contains(got, want) {
			t.Errorf("waiting for %q:\n%s", waiting, got)
		}
	}
}

// A member without a route is connected and votes; its clients are cut off once the leader changes.
func TestAMissingRouteIsToldToPrometheus(t *testing.T) {
	for _, c := range []struct {
		member MemberStatus
		want   string
	}{
		{MemberStatus{Connected: true}, "1"},
		{MemberStatus{Connected: true, Unrouted: "no route"}, "0"},
		{MemberStatus{}, "0"},
	} {
		c.member.Name = config.DefaultName
		want := fmt.Sprintf("holdfast_member_routed{member=%q} %s\n", c.member.Name, c.want)
		if got := scrape(&Status{Members: []MemberStatus{c.member}}); !strings.Contains(got, want) {
			t.Errorf("%+v: no %s in\n%s", c.member, want, got)
		}
	}
}

// An alert on a rise must not fire when a node that was wiped has its log again.
func TestBlankStoreCountsNoFoundings(t *testing.T) {
	for _, c := range []struct {
		status *Status
		want   string
	}{
		{&Status{}, ""},
		{&Status{Foundings: []string{"epoch 1"}}, " 0\n"},
		{&Status{Foundings: []string{"epoch 1", "epoch 2"}, LossyFoundings: 1}, " 1\n"},
	} {
		_, got, _ := strings.Cut(scrape(c.status), "holdfast_lossy_foundings")
		if got != c.want {
			t.Errorf("%+v: %q, want %q", c.status, got, c.want)
		}
	}
}

// Whoever waits until the node is ready connects at once.
func TestANodeServesOnceItLetsClientsIn(t *testing.T) {
	n := startIncluded(t, "")
	defer n.Kill()
	if err := n.call(func() {
		n.listens = false
		n.publishStatus()
	}); err != nil {
		t.Fatal(err)
	}
	if n.Status().Serving {
		t.Error("it serves")
	}
}

// Its store may take a while to close.
func TestANodeThatStopsDoesNotServe(t *testing.T) {
	n := startIncluded(t, "")
	awaitServing(t, n)
	n.Kill()
	if s := n.Status(); s.Serving || s.Waiting == "" {
		t.Errorf("%+v", s)
	}
}
