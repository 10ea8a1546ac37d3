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
