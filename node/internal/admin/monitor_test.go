package admin

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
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
	for _, path := range []string{"/found", "/discard", "/losses/give-up"} {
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
