package natsprivate

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

func TestServerInternalsAreAsDeclared(t *testing.T) {
	const compared = "2.15.3"
	if server.VERSION != compared {
		t.Errorf("this package was compared with NATS server %s; compare its declarations and the uses of Field with %s, and update this test", compared, server.VERSION)
	}
}
