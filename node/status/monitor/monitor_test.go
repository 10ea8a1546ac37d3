package monitor

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/status/monitorclient"
	"holdfast/node/status/nodestatus"
)

// The commands do not wait for a store that is being opened.
func TestCommandsDoNotWaitForTheStart(t *testing.T) {
	mux := http.NewServeMux()
	serveOperator(mux, nodestatus.NewBoard(), nil)
	address := serveGuarded(t, mux)
	for _, path := range []string{"/found", "/discard", "/losses/give-up"} {
		if _, err := monitorclient.Download(t.Context(), address, path); err == nil || !strings.Contains(err.Error(), "starting") {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// The last status of an event loop that waits for the disk is outdated.
func TestHangingLoopIsNotHealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Monitor{board: nodestatus.NewBoard()}
		for silent, want := range map[time.Duration]int{2500 * time.Millisecond: http.StatusOK, 10 * time.Second: http.StatusServiceUnavailable} {
			m.board.Publish(&nodestatus.Status{Serving: true})
			time.Sleep(silent) // on the test's virtual clock
			response := httptest.NewRecorder()
			m.serveHealth(response, httptest.NewRequest(http.MethodGet, "/healthz", nil))
			if response.Code != want {
				t.Errorf("silent for %v: %d %s", silent, response.Code, response.Body)
			}
		}
	})
}

// The reason may have the address of another member.
func TestAHealthCheckOfAnybodyGetsTheCodeWithoutTheReason(t *testing.T) {
	m := &Monitor{board: nodestatus.NewBoard()}
	m.board.Publish(&nodestatus.Status{Waiting: "n2 at 10.0.0.2 is down"})
	response := httptest.NewRecorder()
	m.serveHealth(response, httptest.NewRequest(http.MethodGet, "/healthz", nil))
	if body := response.Body.String(); response.Code != http.StatusServiceUnavailable || strings.Contains(body, "10.0.0.2") || !strings.Contains(body, "holdfast status") {
		t.Errorf("%d %s", response.Code, body)
	}
}
