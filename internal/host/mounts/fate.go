package mounts

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Fate says what a restart of the service or a boot does to a path.
type Fate string

// The fates of a path. The root file system counts as lasting, whatever its type.
const (
	Lasts    Fate = ""
	Private  Fate = "private"  // the unit's PrivateTmp erases it when the service stops
	InMemory Fate = "memory"   // a boot erases it
	Unlisted Fate = "unlisted" // a boot does not mount its disk
	Unknown  Fate = "unknown"  // systemd does not say whether a boot mounts its disk
)

// FateOf returns the fate of a path, which need not exist. The reason continues a sentence that begins with the path.
func FateOf(path string) (fate Fate, reason string) {
	path, _ = filepath.Abs(path)
	resolved := Resolve(path)
	for _, dir := range []string{"/tmp", "/var/tmp"} {
		if isWithin(path, dir) || isWithin(resolved, dir) {
			return Private, "is below " + dir + ", which the service gets empty at each start"
		}
	}
	if point := Of(path); point != "/" && IsInMemory(path) {
		return InMemory, "is on the RAM disk " + point + ", which a boot empties"
	}
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return Lasts, "" // something else mounts the disks, such as a container's runtime
	}
	// This process may have mounts of its own. The service cannot read that table, and then finds nothing.
	table, _ := os.ReadFile("/proc/1/mountinfo")
	return fateOfDisk(resolved, string(table), showUnit)
}

// fateOfDisk looks at the mounts on which a resolved path depends. table has the format of /proc/PID/mountinfo.
func fateOfDisk(path, table string, show func(unit string) map[string]string) (fate Fate, reason string) {
	listed := slices.Concat(inTable(), inUnits())
	for _, point := range mountPointsOf(path, table) {
		if slices.ContainsFunc(listed, func(m mount) bool { return filepath.IsAbs(m.point) && Resolve(filepath.Clean(m.point)) == point }) {
			continue
		}
		switch fateOfUnit(show(point), show("sysinit.target")) {
		case Unlisted:
			return Unlisted, fmt.Sprintf("depends on the mount %s, which a boot does not bring back, because neither %s nor a mount unit has it", point, Table)
		case Unknown:
			fate, reason = Unknown, fmt.Sprintf("depends on the mount %s, which a boot may not bring back, because %s does not have it", point, Table)
		}
	}
	return fate, reason
}

// fateOfUnit judges a mount that Table lacks by the properties of its unit, and of the target that ends the early boot.
// A mount from before that end came with the boot, such as from the initrd or from a container's manager.
func fateOfUnit(unit, earlyBoot map[string]string) Fate {
	const since = "ActiveEnterTimestampMonotonic"
	mountedAt, err := strconv.ParseUint(unit[since], 10, 64)
	bootedAt, _ := strconv.ParseUint(earlyBoot[since], 10, 64) // 0 if it is unknown
	file := unit["FragmentPath"]
	isTransient := strings.HasPrefix(file, "/run/") && !strings.HasPrefix(file, "/run/systemd/generator")
	switch {
	case unit["SourcePath"] == Table: // its line was deleted
		return Unlisted
	case file != "" && !isTransient:
		return Lasts
	case err != nil || bootedAt == 0 || unit["ActiveState"] != "active":
		return Unknown
	case mountedAt <= bootedAt:
		return Lasts
	}
	return Unlisted
}

// mountPointsOf returns the mounts on or above a path that somebody must repeat after a boot. It leaves out the root,
// a directory that is bound onto itself, and the mounts of ZFS and of an automounter, which have their own lists.
func mountPointsOf(path, table string) (points []string) {
	type entry struct{ parent, device, root, point, kind string }
	var holding []entry
	byID := map[string]entry{}
	for line := range strings.Lines(table) {
		head, tail, _ := strings.Cut(line, " - ")
		kind, _, _ := strings.Cut(tail, " ")
		f := strings.Fields(head)
		if len(f) < 5 {
			continue
		}
		e := entry{parent: f[1], device: f[2], root: unescape(f[3]), point: unescape(f[4]), kind: kind}
		byID[f[0]] = e
		if e.point != "/" && isWithin(path, e.point) {
			holding = append(holding, e)
		}
	}
	for _, e := range holding {
		parent := byID[e.parent]
		isOnItself := e.device == parent.device && e.root == filepath.Join(parent.root, strings.TrimPrefix(e.point, parent.point))
		hasOwnList := e.kind == "zfs" || e.kind == "autofs" || parent.kind == "autofs"
		if !isOnItself && !hasOwnList {
			points = append(points, e.point)
		}
	}
	return points
}

// showUnit returns some properties of a unit or of a mount point, or none if systemd does not respond.
func showUnit(unit string) map[string]string {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	text, _ := exec.CommandContext(ctx, "systemctl", "show", "--property=ActiveState,ActiveEnterTimestampMonotonic,FragmentPath,SourcePath", "--", unit).Output()
	return settingsOf(string(text))
}

func isWithin(path, dir string) bool { return strings.HasPrefix(path+"/", dir+"/") }
