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
		{protocol.MaxLevel - 1, "{}, {}, {}", false},
		{protocol.MaxLevel - 2, "{}, {}, {}", true},
		{protocol.MaxLevel - 2, "{}", false},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"version": "old", "max_level": %d, "members": [%s]}`, test.level, test.members)
		}))
		err := CheckUpgradePath(node.Listener.Addr().String())
		node.Close()
		if refused := strings.Contains(fmt.Sprint(err), "upgrade through each release"); refused != test.refused {
			t.Errorf("level %d with the members %s: %v", test.level, test.members, err)
		}
	}
}
