package cli

import (
	"os"
	"testing"

	"holdfast/internal/unit"
)

// Commands without --config use the service's file, so the tests hide that of this machine.
func TestMain(m *testing.M) {
	unit.ConfigFile = "/nonexistent/holdfast/holdfast.toml"
	os.Exit(m.Run())
}
