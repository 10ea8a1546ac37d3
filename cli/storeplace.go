package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"holdfast/internal/host/mounts"
	"holdfast/internal/host/mounts/fate"
	"holdfast/internal/host/shell"
	"holdfast/internal/host/sitepath"
	"holdfast/internal/host/unit"
	"holdfast/node/config"
)

// place is a directory that must keep data.
type place struct {
	key, name, dir string
	// isNeeded is true if the node does not start without it.
	isNeeded bool
	// isAdopted is true if a unit gives it to the service's account.
	isAdopted bool
}

// stagedVariable is set while `holdfast deploy` checks files that it will install together with their units.
const stagedVariable = "HOLDFAST_STAGED"

// placesOf returns the store, the archive and the nightly backups, as far as a configuration has them.
func placesOf(cfg *config.Config, file string) []place {
	all := []place{{key: "store", name: "store", dir: cfg.Store, isNeeded: true,
		isAdopted: sitepath.IsWithin(cfg.Store, unit.StateDirectory) || cfg.RAMDiskMB > 0}}
	if cfg.Archive != nil && cfg.Archive.Dir != "" && !strings.Contains(cfg.Archive.Dir, "://") {
		isEmpty := !mounts.HasFiles(cfg.Archive.Dir, "") // the unit of `holdfast deploy` adopts only an empty directory
		isStaged := !unit.Reads(file) || os.Getenv(stagedVariable) != ""
		all = append(all, place{key: "archive.dir", name: "archive", dir: cfg.Archive.Dir, isAdopted: isEmpty && (isStaged || unit.HasStorageFile())})
	}
	if unit.Reads(file) && unit.ReadBackupTimer().Name != "" {
		all = append(all, place{key: "store", name: "directory of the backups", dir: unit.BackupDirectory, isAdopted: true})
	}
	return all
}

// checkPlaces returns a check for config.Load that finds a place which is not mounted, which the system may erase, or
// which the node cannot write. It writes nothing. file is the configuration.
func checkPlaces(file string) func(*config.Config) {
	return func(cfg *config.Config) {
		for _, p := range placesOf(cfg, file) {
			if err := mounts.Check(p.dir); err != nil {
				cfg.Warn(p.key, "the disk of the %s %s is missing: %v", p.name, p.dir, err)
				continue
			}
			if hidden := unit.HiddenParent(mounts.Resolve(p.dir)); hidden != "" && unit.Runs(file) {
				cfg.Warn(p.key, "the %s %s is below %s, which the service cannot see; choose another directory", p.name, p.dir, hidden)
			}
			p.checkErased(cfg)
			p.checkOverlay(cfg)
			p.checkRAMDisk(cfg)
			p.checkAccess(cfg, file)
		}
		checkNamedFiles(cfg, file)
	}
}

// checkNamedFiles warns of a file that the configuration outlasts. That is no error, because an agent may write the file
// at each boot, as systemd does with credentials.
func checkNamedFiles(cfg *config.Config, file string) {
	own, _ := mounts.FateOf(file)
	_, overrides := cfg.Origin()
	for _, path := range slices.Sorted(maps.Values(cfg.NamedFiles())) {
		found, reason := mounts.FateOf(path)
		if found != fate.Lasts && found != own && path != overrides.Copy && !sitepath.IsWithin(path, unit.CredentialsDirectory) {
			cfg.Warn("", "the file %s %s; move it to %s, unless something provides it before each start", path, reason, unit.ConfigDirectory())
		}
	}
}

func (p place) checkErased(cfg *config.Config) {
	found, reason := mounts.FateOf(p.dir)
	isOwnRAMDisk := p.isNeeded && cfg.RAMDiskMB > 0
	switch erased := mounts.ErasedParent(p.dir); {
	case erased != "" && p.isNeeded:
		cfg.Warn(p.key, "the store %s is below %s, and the system may erase this directory; use a directory such as %s, or mount a tmpfs there for a RAM disk",
			p.dir, erased, unit.StateDirectory)
	case erased != "":
		cfg.Warn(p.key, "the %s %s is below %s, and the system may erase this directory; put it on a disk that keeps its files", p.name, p.dir, erased)
	case p.dir == unit.BackupDirectory && mounts.IsInMemory(p.dir): // config.Load reports the archive
		cfg.Warn(p.key, "the %s %s is on a RAM disk, so a power failure takes it away; mount a disk there", p.name, p.dir)
	case isOwnRAMDisk:
	case found == fate.Unknown:
		cfg.Warn(p.key, "the %s %s %s; list it in %s", p.name, p.dir, reason, mounts.Table)
	case found == fate.InMemory && p.isNeeded && !p.isAdopted && !mounts.IsMounted(p.dir):
		cfg.Warn(p.key, "the store %s %s, and the service cannot create it again; use a disk, or set ram_disk_mb", p.dir, reason)
	}
}

// checkRAMDisk warns of a ram_disk_mb that nothing puts into effect. The units of `holdfast deploy` do so at the next start.
func (p place) checkRAMDisk(cfg *config.Config) {
	if !p.isNeeded || cfg.ForOtherMachine() || os.Getenv(stagedVariable) != "" {
		return
	}
	if warning := mounts.RAMDiskWarning(p.dir, cfg.RAMDiskMB); warning != "" {
		cfg.Warn("ram_disk_mb", "%s", warning)
	}
}

func (p place) checkAccess(cfg *config.Config, file string) {
	existing, info := nearestExisting(p.dir)
	if info == nil || (p.isNeeded && existing == p.dir && !info.IsDir()) {
		return // other checks report these
	}
	if p.dir == unit.BackupDirectory && os.Geteuid() != 0 {
		return // the node's unit sees it as read-only, and the backup has a unit of its own
	}
	report, result := cfg.Warn, "it keeps nothing"
	if p.isNeeded {
		report, result = cfg.Complain, "the service will not start"
	}
	isForService := sitepath.IsWithin(file, unit.ConfigDirectory())
	owner := info.Sys().(*syscall.Stat_t).Uid
	switch err := checkWritable(existing, info); {
	case err == nil:
		if os.Geteuid() == 0 && isForService && !p.isAdopted && !serviceCanWrite(info) {
			cfg.Warn(p.key, "the account %[1]s cannot write the %[3]s, so %[4]s; run `install -d -o %[1]s -g %[1]s -m 700 %[2]s`",
				serviceAccount, shell.Path(p.dir), p.name, result)
		}
	case !errors.Is(err, fs.ErrPermission):
		report(p.key, "the node cannot write its %s %s: %v; choose another directory, or mount the disk for writing", p.name, p.dir, err)
	case sitepath.IsWithin(p.dir, unit.StateDirectory): // a unit creates it for the service's account
	case owner != 0 && int(owner) != os.Geteuid() && existing == p.dir:
		cfg.Warn(p.key, "this account cannot write the %s %s, which belongs to uid %d; run the node as that account", p.name, p.dir, owner)
	default:
		report(p.key, "this account cannot write the %s %s: %v; give the directory to the node's account, and run the check as that account", p.name, p.dir, err)
	}
}

// checkOverlays is the part of checkPlaces that a start makes.
func checkOverlays(cfg *config.Config) {
	for _, p := range placesOf(cfg, "") {
		p.checkOverlay(cfg)
	}
}

// checkOverlay warns of a place which looks durable and may not be. overlayfs does not report the type of the file
// system that takes its writes. A place in one of mounts.Erased is temporary on any file system.
func (p place) checkOverlay(cfg *config.Config) {
	remedy := "mount a disk or a volume there"
	if p.isNeeded {
		remedy += ", or a tmpfs for a RAM disk"
	}
	if !cfg.OverlayLasts && mounts.MayRevert(p.dir) {
		cfg.Warn(p.key, "the %s %s is on overlayfs, so a reboot or a new container may erase it; %s; "+
			"if the overlay keeps its writes, set overlay_lasts = true", p.name, p.dir, remedy)
	}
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
