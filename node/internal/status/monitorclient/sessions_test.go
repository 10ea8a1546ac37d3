package monitorclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"holdfast/internal/feature"
	"holdfast/protocol"
)

func TestTheSessionsOfTheGatewayAreNotReportedAsNone(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path == "/sessions" {
			fmt.Fprint(w, "[]")
		} else {
			fmt.Fprintf(w, `{"name": "n1", "level": %d, "max_level": %d}`, feature.MQTTBroker-1, protocol.MaxLevel)
		}
	}))
	defer node.Close()
	var out strings.Builder
	address := node.Listener.Addr().String()
	for _, err := range []error{
		PrintSessions(&out, address, "", "", false),
		RequestDeleteSession(&out, address, "", "laptop", func(string) bool { return true }),
	} {
		if !strings.Contains(fmt.Sprint(err), "`holdfast upgrade`") {
			t.Errorf("the error is %v, and the output %q", err, out.String())
		}
	}
}
