package admin

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"holdfast/node/config"
)

// The commands work whatever name monitor.listen gives the node.
func TestCommandsDoNotNameTheNode(t *testing.T) {
	node := httptest.NewServer(fromThisMachine(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.Host) }))
	defer node.Close()
	if host, err := callMonitor(node.Listener.Addr().String(), http.MethodPost, "/found", nil); err != nil || string(host) != "localhost" {
		t.Errorf("asked %s: %v", host, err)
	}
}

// The commands do not wait for a store that is being opened.
func TestCommandsDoNotWaitForTheStart(t *testing.T) {
	mux := http.NewServeMux()
	serveOperator(mux, NewBoard(), nil)
	monitor := serveGuarded(t, mux)
	for _, path := range []string{"/found", "/discard"} {
		if _, err := callMonitor(monitor, http.MethodGet, path, nil); err == nil || !strings.Contains(err.Error(), "starting") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// A loop that waits for the disk says nothing new: what it said last does not hold.
func TestHangingLoopIsNotHealthy(t *testing.T) {
	for _, c := range []struct {
		silent time.Duration
		want   int
	}{{stallTimeout / 2, http.StatusOK}, {2 * stallTimeout, http.StatusServiceUnavailable}} {
		m := &Monitor{board: &Board{started: time.Now().Add(-time.Minute)}}
		m.board.status.Store(&Status{Serving: true, UptimeSeconds: (time.Minute - c.silent).Seconds()})
		response := httptest.NewRecorder()
		m.serveHealth(response, nil)
		if response.Code != c.want {
			t.Errorf("silent for %v: %d %s", c.silent, response.Code, response.Body)
		}
	}
}

// scrape is what Prometheus gets of a node with that status.
func scrape(status *Status) string {
	board := NewBoard()
	board.status.Store(status)
	var out strings.Builder
	writeMetrics(&out, board, newMetrics(board, []string{config.DefaultName}))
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
