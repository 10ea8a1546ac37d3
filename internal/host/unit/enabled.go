package unit

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

const serviceName = "holdfast.service"

// bootDirectories lacks /run/systemd/system, because a boot forgets `systemctl enable --runtime`.
var bootDirectories = []string{
	"/etc/systemd/system", "/run/systemd/generator*", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system",
}

// isInService goes by the control group, because a unit with another name may run the same configuration.
var isInService = sync.OnceValue(func() bool {
	groups, _ := os.ReadFile("/proc/self/cgroup") // systemd needs that file
	return strings.Contains(string(groups), "/system.slice/"+serviceName+"\n")
})

// RunsDisabled reports whether this process belongs to the service, and no link makes a boot start that.
// It reads only files, because the node's sandbox may have no way to ask systemd.
func RunsDisabled() bool {
	return isInService() && !slices.ContainsFunc(bootDirectories, func(dir string) bool {
		links, _ := filepath.Glob(filepath.Join(dir, "*.*s", serviceName)) // UNIT.wants, UNIT.requires or UNIT.upholds
		return len(links) > 0
	})
}
