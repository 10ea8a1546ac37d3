package cli

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/internal/host/unit"
	"holdfast/test/servers"
)

// Commands without --config use the service's file, so the tests hide that of this machine.
func TestMain(m *testing.M) {
	unit.ConfigFile = filepath.Join(unit.ConfigDirectory(), "absent-in-tests.toml")
	os.Exit(servers.RunTests(m))
}
