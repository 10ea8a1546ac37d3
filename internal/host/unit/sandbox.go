package unit

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// dropIns are the operator's additions to the unit.
const dropIns = "/etc/systemd/system/holdfast.service.d/*.conf"

// opensSandbox matches the settings with which a drop-in may show the service more.
var opensSandbox = regexp.MustCompile(`(?m)^\s*(ProtectHome|InaccessiblePaths)\s*=`)

// Runs reports whether a configuration is that of the service, on a machine with systemd. Otherwise its node has no sandbox.
func Runs(file string) bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil && Reads(file)
}

// HiddenParent returns the directory above a resolved path that the unit hides from the service, or "". It returns ""
// too if a drop-in changes what is hidden.
func HiddenParent(path string) string { return hiddenParent(path, dropIns) }

func hiddenParent(path, dropIns string) string {
	files, _ := filepath.Glob(dropIns) // the pattern is valid
	for _, file := range files {
		text, _ := os.ReadFile(file) // one that cannot be read opens nothing
		if opensSandbox.Match(text) {
			return ""
		}
	}
	for _, dir := range []string{"/home", "/root", "/run/user", "/boot", "/etc/ssh"} {
		if strings.HasPrefix(path+"/", dir+"/") {
			return dir
		}
	}
	return ""
}
