package mounts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"holdfast/internal/host/mounts/fate"
	"holdfast/internal/host/sitepath"
)

// FateOf returns the fate of a path, which need not exist. The reason continues a sentence that begins with the path.
func FateOf(path string) (_ fate.Fate, reason string) {
	path, _ = filepath.Abs(path)
	resolved := Resolve(path)
	for _, dir := range []string{"/tmp", "/var/tmp"} {
		if sitepath.IsWithin(path, dir) || sitepath.IsWithin(resolved, dir) {
			return fate.Private, "is below " + dir + ", which the service gets empty at each start"
		}
	}
	return FateOutsideUnit(path)
}

// FateOutsideUnit is FateOf for a node that does not run in the sandbox of the service. The path is absolute.
func FateOutsideUnit(path string) (_ fate.Fate, reason string) {
	if point := Of(path); point != "/" && IsInMemory(path) {
		return fate.InMemory, "is on the RAM disk " + point + ", which a boot empties"
	}
	return fateOfDisk(Resolve(path), systemTable(), "/")
}

// WhyUnlisted returns the reason of an absolute path with fate.Unknown, or "". It trusts the mounts that hold all of /var/lib.
// The system cannot run without them, and often has them from its initrd or its container's runtime.
func WhyUnlisted(path string) string {
	_, reason := fateOfDisk(Resolve(path), systemTable(), Resolve("/var/lib"))
	return reason
}

// systemTable returns the present mounts of a machine with systemd, or "".
func systemTable() string {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return "" // something else mounts the disks, such as a container's runtime
	}
	// This process may have mounts of its own, so the system's table comes first. The service cannot read it. Its own
	// table has the system's disks too, and the sandbox only binds directories onto themselves.
	table, err := os.ReadFile("/proc/1/mountinfo")
	if err != nil {
		table, _ = os.ReadFile("/proc/self/mountinfo")
	}
	return string(table)
}

// fateOfDisk looks at the mounts on which a resolved path depends. table has the format of /proc/PID/mountinfo.
// The mounts on or above the directory trusted count as lasting.
func fateOfDisk(path, table, trusted string) (_ fate.Fate, reason string) {
	listed := slices.Concat(inTable(), inUnits())
	for _, point := range mountPointsOf(path, table) {
		if sitepath.IsWithin(trusted, point) {
			continue
		}
		if !slices.ContainsFunc(listed, func(m mount) bool { return filepath.IsAbs(m.point) && resolvePoint(filepath.Clean(m.point)) == point }) {
			return fate.Unknown, fmt.Sprintf("depends on the mount %s, which a boot may not bring back, because %s does not have it", point, Table)
		}
	}
	return fate.Lasts, ""
}

// mountPointsOf returns the mounts on or above a path that somebody must repeat after a boot. It leaves out the root,
// a directory that is bound onto itself, and the mounts of ZFS and of an automounter, which have their own lists.
func mountPointsOf(path, table string) (points []string) {
	var holding []entry
	byID := map[string]entry{}
	for _, e := range entriesOf(table) {
		byID[e.id] = e
		if e.point != "/" && sitepath.IsWithin(path, e.point) {
			holding = append(holding, e)
		}
	}
	for _, e := range holding {
		parent := byID[e.parent]
		isOnItself := e.device == parent.device && e.root == parent.inside(e.point)
		hasOwnList := e.kind == "zfs" || e.kind == "autofs" || parent.kind == "autofs"
		if !isOnItself && !hasOwnList {
			points = append(points, e.point)
		}
	}
	return points
}
