// Package mounts says where a path leads ([Machine.Locate]), whether the system expects a mount there that is missing
// ([Check]), and whether the path survives a restart of the service and a boot ([FateOf]).
//
// A line in the kernel's table does not prove that a disk is there, because the sandbox of the service has a mount of its
// own on every writable directory.
package mounts

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"holdfast/internal/host/sitepath"
)

// The system's lists of mounts. They are variables so that tests can have their own.
var (
	Table = "/etc/fstab"
	Units = "/etc/systemd/system/*.mount"
)

// mount is a line of Table, or one of Units.
type mount struct{ source, point, options, file string }

// Check returns an error if the system expects a mount on dir or above it, and that mount is missing.
func Check(dir string) error {
	dir, _ = filepath.Abs(dir)
	for _, m := range slices.Concat(inTable(), inUnits()) {
		point := filepath.Clean(m.point)
		if !filepath.IsAbs(point) || point == "/" {
			continue
		}
		holdsDir := sitepath.IsWithin(dir, point) || sitepath.IsWithin(Resolve(dir), resolvePoint(point))
		if holdsDir && !m.isThere() {
			return fmt.Errorf("%s is not mounted; mount it, or remove it from %s if that disk is gone for good", point, m.file)
		}
	}
	return nil
}

// resolvePoint follows the links to a mount point. It does not look at the mount itself, whose server may hang.
func resolvePoint(point string) string {
	if _, err := os.Readlink(point); err == nil {
		return Resolve(point)
	}
	return filepath.Join(Resolve(filepath.Dir(point)), filepath.Base(point))
}

func (m mount) isThere() bool {
	options := strings.Split(m.options, ",")
	if !slices.Contains(options, "bind") && !slices.Contains(options, "rbind") {
		return IsMounted(m.point)
	}
	source, _ := os.Stat(m.source)
	point, _ := os.Stat(m.point)
	return os.SameFile(source, point) || IsMounted(m.point) || isBound(Resolve(m.point))
}

var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`).Replace

func inTable() (all []mount) {
	text, _ := os.ReadFile(Table) // there may be none
	for line := range strings.Lines(string(text)) {
		if f := append(strings.Fields(line), ""); len(f) > 3 && !strings.HasPrefix(f[0], "#") {
			all = append(all, mount{unescape(f[0]), unescape(f[1]), f[3], Table})
		}
	}
	return all
}

func inUnits() (all []mount) {
	files, _ := filepath.Glob(Units)
	for _, file := range files {
		text, _ := os.ReadFile(file) // the service may lack the right
		settings := settingsOf(string(text))
		all = append(all, mount{settings["What"], settings["Where"], settings["Options"], file})
	}
	return all
}

func settingsOf(text string) map[string]string {
	settings := make(map[string]string)
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, "=")
		settings[strings.TrimSpace(key)] = strings.TrimSpace(value)
	}
	return settings
}

// Resolve follows the links in a path, also those that lead nowhere.
func Resolve(path string) string {
	const maxLinks = 40
	for rest, links := "", 0; links < maxLinks; {
		if resolved, err := filepath.EvalSymlinks(path); err == nil || path == filepath.Dir(path) {
			return filepath.Join(resolved, rest)
		}
		target, err := os.Readlink(path)
		switch {
		case err != nil:
			path, rest = filepath.Dir(path), filepath.Join(filepath.Base(path), rest)
		case filepath.IsAbs(target):
			path, links = target, links+1
		default:
			path, links = filepath.Join(filepath.Dir(path), target), links+1
		}
	}
	return path
}

// IsMounted reports whether a directory is the root of a file system.
func IsMounted(dir string) bool {
	var own, parent syscall.Stat_t
	if syscall.Stat(dir+"/.", &own) != nil && syscall.Stat(dir, &own) != nil { // the dot starts an automount, but needs a right
		return false
	}
	if syscall.Stat(dir+"/..", &parent) != nil && syscall.Stat(filepath.Dir(dir), &parent) != nil {
		return false
	}
	return own.Dev != parent.Dev || own.Ino == parent.Ino
}

// Of returns the mount point of the file system that has an absolute path.
func Of(path string) string {
	path = Resolve(path)
	for !IsMounted(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path
}

// PointOf returns the mount point of an absolute path, and the nearest directory that exists. Unlike Of, it tells two mounts of
// one file system apart. The point is "" without /proc.
func PointOf(path string) (point, existing string) {
	m, existing := mountOf(Resolve(path))
	return m.point, existing
}

// anonymousVolume matches the directory that Docker, podman and containerd make for a volume without a name.
var anonymousVolume = regexp.MustCompile(`/[0-9a-f]{64}(/_data)?$`)

// IsAnonymousVolume reports whether an absolute path is on a volume that the next container will not get.
func IsAnonymousVolume(path string) bool {
	m, _ := mountOf(Resolve(path))
	return anonymousVolume.MatchString(m.root)
}

// Erased are the directories that the system empties: at a boot, by age, at a logout, or when the service stops.
var Erased = []string{"/tmp", "/var/tmp", "/dev/shm", "/run/user"}

// IsScratch reports whether a path is on the file system of one of Erased, and not on one that was mounted for it.
func IsScratch(path string) bool {
	path, _ = filepath.Abs(path)
	return slices.Contains(Erased, Of(path))
}

// MayRevert reports whether a directory looks durable, but is on overlayfs, which does not tell whether its writes go to
// RAM. A directory in one of Erased does not look durable.
func MayRevert(dir string) bool {
	const overlayMagic = 0x794c7630
	stat, _ := fileSystemOf(dir) // an unknown file system has no type
	return stat.Type == overlayMagic && ErasedParent(dir) == ""
}

// ErasedParent returns the one of Erased that holds a directory, or "".
func ErasedParent(dir string) string {
	for _, erased := range Erased {
		if sitepath.IsWithin(dir, erased) || sitepath.IsWithin(Resolve(dir), erased) {
			return erased
		}
	}
	return ""
}

// IsInMemory reports whether a directory, or the place where it would be created, is on tmpfs or ramfs. It returns false
// if that cannot be found out. A RAM disk that is a block device with its own file system cannot be told from a disk.
func IsInMemory(dir string) bool {
	stat, _ := fileSystemOf(dir) // an unknown file system has no type
	return isInMemory(&stat)
}

// IsOnDisk is the opposite of IsInMemory, except that both are false if the file system is unknown.
func IsOnDisk(dir string) bool {
	stat, err := fileSystemOf(dir)
	return err == nil && !isInMemory(&stat)
}

func isInMemory(stat *syscall.Statfs_t) bool {
	const tmpfsMagic, ramfsMagic = 0x01021994, 0x858458f6
	kind := uint32(stat.Type) // its width and sign differ between architectures
	return kind == tmpfsMagic || kind == ramfsMagic
}

// FreeBytes returns the space that an account without privileges has in a directory, which need not exist.
func FreeBytes(dir string) (int64, error) {
	stat, err := fileSystemOf(dir)
	if err == nil && stat.Blocks == 0 {
		err = errors.New("the file system has no size")
	}
	return int64(stat.Bavail) * int64(stat.Bsize), err
}

// fileSystemOf describes the file system of a directory, or of its nearest parent that exists.
func fileSystemOf(dir string) (stat syscall.Statfs_t, err error) {
	path, err := filepath.Abs(dir)
	if err != nil {
		return stat, err
	}
	for {
		err := syscall.Statfs(path, &stat)
		if !errors.Is(err, fs.ErrNotExist) || path == filepath.Dir(path) {
			return stat, err
		}
		path = filepath.Dir(path)
	}
}
