package monitorclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/protocol"
)

func TestOnlyAClusterOfThePreviousReleaseCanBeUpgradedWhileItRuns(t *testing.T) {
	for _, test := range []struct {
		level   int
		members string
		refused bool
	}{
		{protocol.MaxLevel - 1, `{"name": "n1"}, {"name": "absent"}`, false},
		{protocol.MaxLevel - 1, `{"name": "n1"}, {"name": "n2", "max_level": 2}`, true},
		{protocol.MaxLevel - 2, `{"name": "n1"}, {"name": "n2"}`, true},
		{protocol.MaxLevel - 2, `{"name": "n1"}`, false},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"name": "n1", "max_level": %d, "members": [%s]}`, test.level, test.members)
		}))
		err := CheckUpgradePath(node.Listener.Addr().String())
		_, advice := fetchStatusFrom(node.Listener.Addr().String(), protocol.MaxLevel)
		node.Close()
		if advisesRestart := strings.Contains(advice.Error(), "restart it"); advisesRestart == test.refused {
			t.Errorf("level %d with the members %s gets the advice: %v", test.level, test.members, advice)
		}
		if refused := strings.Contains(fmt.Sprint(err), "upgrade through each release"); refused != test.refused {
			t.Errorf("level %d with the members %s: %v", test.level, test.members, err)
		}
	}
}

func TestUpgradeShowsEveryFailureOfThePlan(t *testing.T) {
	for _, test := range []struct {
		status   int
		response string
		ending   string
	}{
		{http.StatusOK, "the plan", "when you no longer need to go back\n"},
		{http.StatusConflict, "a session is corrupt", "the upgrade cannot be finalized yet: a session is corrupt\n"},
		{http.StatusForbidden, "only root", "to go back\nfinalizing may still refuse, because its checks did not run: the node at NODE refused: only root\n"},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/upgrade" {
				http.Error(w, test.response, test.status)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"name": "n1", "level": %d, "max_level": %d, "upgrade": {"ready": true}}`, previousLevel, protocol.MaxLevel)
		}))
		address := node.Listener.Addr().String()
		var out strings.Builder
		err := PrintUpgrade(&out, address)
		node.Close()
		text := strings.ReplaceAll(out.String(), address, "NODE")
		if err != nil || !strings.HasSuffix(text, test.ending) {
			t.Errorf("status %d gives %q and the error %v; want the ending %q", test.status, text, err, test.ending)
		}
	}
}
