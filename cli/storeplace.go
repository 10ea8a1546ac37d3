package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/node/config"
)

// erasedDirectories are emptied by the system: at a boot, by age, at a logout, or when the service stops.
var erasedDirectories = []string{"/tmp", "/var/tmp", "/dev/shm", "/run/user"}

// checkStorePlace returns a check for config.Load that finds a store which the node cannot write, or
// which the system may erase. It writes nothing. file is the configuration.
func checkStorePlace(file string) func(*config.Config) {
	return func(cfg *config.Config) {
		existing, info := nearestExisting(cfg.Store)
		if info == nil || existing == cfg.Store && !info.IsDir() {
			return // other checks report these
		}
		if erased := erasedParent(cfg.Store); erased != "" {
			cfg.Warn("store", "the store %s is below %s, and the system may erase this directory; use a directory such as %s, or mount a tmpfs there for a RAM disk",
				cfg.Store, erased, unit.StateDirectory)
		}
		owner := info.Sys().(*syscall.Stat_t).Uid
		switch err := checkWritable(existing, info); {
		case err == nil:
			ownedByUnit := sitepath.IsWithin(cfg.Store, unit.StateDirectory) || cfg.RAMDiskMB > 0
			if os.Geteuid() == 0 && sitepath.IsWithin(file, unit.ConfigDirectory()) && !ownedByUnit && !serviceCanWrite(info) {
				cfg.Warn("store", "the account %[1]s cannot write the store, so the service will not start; run `install -d -o %[1]s -g %[1]s -m 700 %[2]s`",
					serviceAccount, shell.Path(cfg.Store))
			}
		case !errors.Is(err, fs.ErrPermission):
			cfg.Complain("store", "the node cannot write its store %s: %v; choose another directory, or mount the disk for writing", cfg.Store, err)
		case sitepath.IsWithin(cfg.Store, unit.StateDirectory): // systemd creates it for the service's account
		case owner != 0 && int(owner) != os.Geteuid() && existing == cfg.Store:
			cfg.Warn("store", "this account cannot write the store %s, which belongs to uid %d; run the node as that account", cfg.Store, owner)
		default:
			cfg.Complain("store", "this account cannot write the store %s: %v; give the directory to the node's account, and run the check as that account", cfg.Store, err)
		}
	}
}

// erasedParent returns the one of erasedDirectories that holds the store, or "".
func erasedParent(store string) string {
	existing, _ := nearestExisting(store)
	resolved, _ := filepath.EvalSymlinks(existing)
	for _, erased := range erasedDirectories {
		if sitepath.IsWithin(store, erased) || resolved != "" && sitepath.IsWithin(resolved, erased) {
			return erased
		}
	}
	return ""
}

// checkOverlay is a check for config.Load that warns of a store which looks durable and may not be.
// overlayfs does not report the type of the file system that takes its writes. A store in one of
// erasedDirectories is temporary on any file system.
func checkOverlay(cfg *config.Config) {
	if onOverlay(cfg.Store) && erasedParent(cfg.Store) == "" {
		cfg.Warn("store", "the store %s is on overlayfs, so a reboot or a new container may erase it; mount a disk or a volume there, or a tmpfs for a RAM disk", cfg.Store)
	}
}

func onOverlay(path string) bool {
	existing, _ := nearestExisting(path)
	var stat unix.Statfs_t
	return unix.Statfs(existing, &stat) == nil && stat.Type == unix.OVERLAYFS_SUPER_MAGIC
}

// nearestExisting returns path or its nearest parent that this account can see, or a nil info.
func nearestExisting(path string) (string, fs.FileInfo) {
	for path != "" {
		info, err := os.Stat(path)
		if err == nil || filepath.Dir(path) == path {
			return path, info
		}
		path = filepath.Dir(path)
	}
	return "", nil
}

// checkWritable returns nil if this process can create files in dir.
func checkWritable(dir string, info fs.FileInfo) error {
	if !info.IsDir() {
		return fmt.Errorf("%s is not a directory", dir)
	}
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) == nil && (stat.Type == unix.PROC_SUPER_MAGIC || stat.Type == unix.SYSFS_MAGIC) {
		return fmt.Errorf("%s is not on a disk", dir) // root passes the test below even here
	}
	if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	return nil
}

// serviceCanWrite judges by a directory's owner and mode. It is true if the service is not installed.
func serviceCanWrite(dir fs.FileInfo) bool {
	account, err := user.Lookup(serviceAccount)
	if err != nil {
		return true
	}
	stat, permission := dir.Sys().(*syscall.Stat_t), dir.Mode().Perm()
	switch {
	case strconv.Itoa(int(stat.Uid)) == account.Uid:
		permission >>= 6
	case strconv.Itoa(int(stat.Gid)) == account.Gid:
		permission >>= 3
	}
	return permission&(unix.W_OK|unix.X_OK) == unix.W_OK|unix.X_OK
}
