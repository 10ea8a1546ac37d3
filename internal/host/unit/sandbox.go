package unit

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// dropIns are the operator's additions to the unit.
var dropIns = []string{"/etc/systemd/system/holdfast.service.d/*.conf", "/run/systemd/system/holdfast.service.d/*.conf"}

// opensSandbox matches the settings with which a drop-in may show the service more.
var opensSandbox = regexp.MustCompile(`(?m)^\s*(ProtectHome|InaccessiblePaths)\s*=`)

// Runs reports whether a configuration is that of the service, on a machine with systemd. Otherwise its node has no sandbox.
func Runs(file string) bool {
	_, err := os.Stat("/run/systemd/system")
	return err == nil && Reads(file)
}

// HiddenParent returns the directory above a resolved path that the unit hides from the service, or "". It returns ""
// too if a drop-in changes what is hidden.
func HiddenParent(path string) string { return hiddenParent(path, dropIns...) }

func hiddenParent(path string, dropIns ...string) string {
	if opensSandbox.MatchString(readAll(dropIns)) {
		return ""
	}
	for _, dir := range []string{"/home", "/root", "/run/user", "/boot", "/etc/ssh"} {
		if strings.HasPrefix(path+"/", dir+"/") {
			return dir
		}
	}
	return ""
}

// allowsWrites matches the settings with which a drop-in lets the service write further directories.
var allowsWrites = regexp.MustCompile(`(?m)^\s*(ReadWritePaths|BindPaths|StateDirectory|ProtectSystem)\s*=(.*)`)

// MayWrite reports whether a drop-in may let the service write below an absolute path.
func MayWrite(path string) bool { return mayWrite(path, dropIns...) }

func mayWrite(path string, dropIns ...string) bool {
	for _, setting := range allowsWrites.FindAllStringSubmatch(readAll(dropIns), -1) {
		if setting[1] != "ReadWritePaths" {
			return true
		}
		for _, word := range listedPath.FindAllString(setting[2], -1) {
			if dir := strings.TrimLeft(strings.Trim(word, `"`), "-+"); strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/") {
				return true
			}
		}
	}
	return false
}

var listedPath = regexp.MustCompile(`"[^"]*"|\S+`)

// The capability for ports below 1024 has no effect in a private user namespace.
var lowPortSettings = []string{
	`AmbientCapabilities\s*=.*CAP_NET_BIND_SERVICE`, `CapabilityBoundingSet\s*=.*CAP_NET_BIND_SERVICE`, `PrivateUsers\s*=\s*(no|false|off|0)`,
}

// MayUseLowPorts reports whether the drop-ins let the service listen on ports below 1024.
func MayUseLowPorts() bool { return mayUseLowPorts(readAll(dropIns)) }

func mayUseLowPorts(settings string) bool {
	for _, needed := range lowPortSettings {
		if !regexp.MustCompile(`(?mi)^\s*` + needed).MatchString(settings) {
			return false
		}
	}
	return true
}

// readAll joins the files that match valid patterns. It leaves out those that it cannot read.
func readAll(patterns []string) string {
	var all strings.Builder
	for _, pattern := range patterns {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, _ := os.ReadFile(file)
			all.WriteString(string(text) + "\n")
		}
	}
	return all.String()
}
