package mounts

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Location says where a path leads. It is the same after a boot, and inside the service's sandbox.
type Location struct {
	Type   string `json:"type"`
	Source string `json:"source"` // such as /dev/sda1; only for people, because a boot may rename a device
	// FileSystem identifies the file system, and Inside is the path from its root.
	FileSystem string `json:"file_system"`
	Inside     string `json:"inside"`
	// IsVolatile is true if a boot, or a stop of the service, erases the files.
	IsVolatile bool `json:"volatile,omitempty"`
}

// IsSame reports whether both are one directory of one file system.
func (l Location) IsSame(o Location) bool {
	return l.Type == o.Type && l.FileSystem == o.FileSystem && l.Inside == o.Inside
}

// Machine has the file systems that this process sees.
type Machine struct{}

// Locate takes an absolute path, which need not exist.
func (Machine) Locate(path string) Location {
	path = Resolve(path)
	m, existing := mountOf(path)
	l := Location{Type: m.kind, Source: m.source, Inside: m.inside(path)}
	isRAMDevice := strings.HasPrefix(m.source, "/dev/zram") || strings.HasPrefix(m.source, "/dev/ram")
	l.IsVolatile = IsInMemory(path) || isRAMDevice || strings.Contains(m.root, "/systemd-private-")
	if m.kind != "overlay" { // which may get a new identity at each mount
		l.FileSystem = cmp.Or(identityOf(existing), m.source)
	}
	return l
}

// IsEmpty reports whether a directory is known to be missing, or to have no files.
func (Machine) IsEmpty(path string) bool {
	files, err := os.ReadDir(path)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && len(files) == 0)
}

// DeviceOf returns the kernel's number for the file system of a directory, or "" without /proc. All mounts and
// subvolumes of a file system have the same number, in every namespace, until the next boot.
func DeviceOf(dir string) string {
	m, _ := mountOf(dir)
	return m.device
}

// identityOf returns "" for a file system without an identity, such as NFS.
func identityOf(dir string) string {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil || stat.Fsid == (unix.Fsid{}) {
		return ""
	}
	id := fmt.Sprintf("%08x%08x", uint32(stat.Fsid.Val[0]), uint32(stat.Fsid.Val[1]))
	if isDeviceNumber := stat.Fsid.Val[1] == 0; isDeviceNumber { // as for XFS and F2FS; ext4 and btrfs derive it from their UUID
		return cmp.Or(uuidOf(dir), id)
	}
	return id
}

// uuidOf returns "" if the kernel or the file system lacks the request FS_IOC_GETFSUUID.
func uuidOf(dir string) string {
	const request = 0x80111500
	file, err := os.Open(dir)
	if err != nil {
		return ""
	}
	defer file.Close()
	var response [17]byte // the length, and the UUID
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, file.Fd(), request, uintptr(unsafe.Pointer(&response)))
	if errno != 0 {
		return ""
	}
	return hex.EncodeToString(response[1:])
}

// entry is a line of /proc/PID/mountinfo.
type entry struct{ id, parent, device, root, point, kind, source string }

func entriesOf(table string) (all []entry) {
	for line := range strings.Lines(table) {
		before, after, _ := strings.Cut(line, " - ")
		head, tail := strings.Fields(before), strings.Fields(after)
		if len(head) >= 5 && len(tail) >= 2 {
			all = append(all, entry{id: head[0], parent: head[1], device: head[2], root: unescape(head[3]), point: unescape(head[4]),
				kind: tail[0], source: unescape(tail[1])})
		}
	}
	return all
}

// inside returns the name that a resolved path on this mount has in the file system.
func (e entry) inside(path string) string {
	return filepath.Join(e.root, strings.TrimPrefix(path, e.point))
}

// mountOf returns the mount of a resolved path, and the nearest directory that exists. The mount is zero without /proc.
// It asks the kernel, because the table also has the mounts that others hide.
func mountOf(path string) (m entry, existing string) {
	fd, err := unix.Open(path, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil && path != filepath.Dir(path) {
		return mountOf(filepath.Dir(path))
	}
	if err != nil {
		return entry{}, path
	}
	defer unix.Close(fd)
	info, _ := os.ReadFile(fmt.Sprint("/proc/self/fdinfo/", fd))
	table, _ := os.ReadFile("/proc/thread-self/mountinfo")
	for _, e := range entriesOf(string(table)) {
		if strings.Contains(string(info), "mnt_id:\t"+e.id+"\n") {
			return e, path
		}
	}
	return entry{}, path
}

// isBound reports whether another directory is mounted on a resolved path. It does not need to see that directory, which
// the sandbox may hide. The sandbox's own mounts bind a directory onto itself, and do not count.
func isBound(point string) bool {
	own, _ := mountOf(point)
	parent, _ := mountOf(filepath.Dir(point))
	return own.inside(point) != parent.inside(point)
}

// HasFiles reports whether a directory has an entry other than lost+found and the ignored one.
func HasFiles(dir, ignored string) bool {
	files, _ := os.ReadDir(dir) // a missing directory has none
	return slices.ContainsFunc(files, func(f os.DirEntry) bool { return f.Name() != "lost+found" && f.Name() != ignored })
}
