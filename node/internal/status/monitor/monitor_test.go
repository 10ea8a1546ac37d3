package monitor

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/node/internal/status/monitorclient"
	"holdfast/node/internal/status/nodestatus"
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
			m.serveHealth(response, nil)
			if response.Code != want {
				t.Errorf("silent for %v: %d %s", silent, response.Code, response.Body)
			}
		}
	})
}

type clearingOperator struct{ Operator }

func (clearingOperator) ClearTotalLoss() error { return nil }

func TestClearingATotalLossNamesAMemberThatKeepsTheWarning(t *testing.T) {
	for version, keepsWarning := range map[string]bool{"0.9.0": true, "0.9.0+gbfc9ffb": true, "1.0.0": false, "1.0.1": false, "": false} {
		board, mux := nodestatus.NewBoard(), http.NewServeMux()
		board.Publish(&nodestatus.Status{Version: "1.0.0", Members: []nodestatus.MemberStatus{{Name: "n2", Version: version}}})
		serveOperator(mux, board, clearingOperator{})
		response, err := http.Post("http://"+serveGuarded(t, mux)+"/losses/clear-total", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode != http.StatusOK || strings.Contains(string(text), "release 0.9") != keepsWarning {
			t.Errorf("beside version %q: %s, %q, %v", version, response.Status, text, err)
		}
	}
}
