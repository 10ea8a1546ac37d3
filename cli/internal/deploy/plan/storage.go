package plan

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode"

	"holdfast/internal/host/shell"
	"holdfast/internal/host/unit/unitpath"
)

// The RAM disk and the service's writable paths are units that follow from the configuration. So they are compared,
// installed and taken back like every other file, and they also work at a boot.

// StorageFile is the drop-in of the service that names its directories.
const StorageFile = ServiceFile + ".d/storage.conf"

// Storage is the state of a member's directories on its machine.
type Storage struct {
	Contents
	Mount string // the type of the file system whose root is the store's directory, or ""
	// Restoring is true from the begin of a restore until its end; see [Restore].
	Restoring bool
	// Archived is true if the member's own archive has a base. ArchivedSince is true if it got one during the restore.
	Archived, ArchivedSince bool
}

// Contents is the part of a Storage that only the machine's program can tell.
type Contents struct {
	Store StoreState `json:"store"`
	// ArchiveLocked is true if archive.dir exists, and the service could not write it.
	ArchiveLocked bool `json:"archive_locked"`
}

// StoreState says what a store's directory holds.
type StoreState string

// The states of a store's directory.
const (
	NoStore    StoreState = ""
	BlankStore StoreState = "blank" // a node has started, and has never held an entry
	DataStore  StoreState = "data"
	OtherFiles StoreState = "other" // such as the remains of a store
)

const ramFileSystem = "tmpfs"

const generated = "# Written by holdfast deploy, from the configuration. Put your own settings into `systemctl edit`.\n"

// adopt is a command that creates a directory, and gives it to the service. It leaves a directory alone that has
// files, because a slip such as dir = "/srv" must not lock others out.
const adopt = `ExecStartPre=-+/bin/sh -c 'umask 022 && mkdir -p "$$0" && ls -A "$$0" | grep -qvx lost+found || { chown holdfast:holdfast "$$0" && chmod 700 "$$0"; }' "%s"` + "\n"

// Units returns the units that a configuration needs beside those of the release.
func (c Config) Units() Files {
	units := Files{}
	var unit, service string
	if c.RAMDiskMB > 0 || (c.Store != unitpath.StateDirectory && fitsUnit(c.Store)) {
		// This also keeps the disk mounted until the node has stopped and written its archive.
		unit += fmt.Sprintf("RequiresMountsFor=\"%s\"\n", c.Store)
		service += fmt.Sprintf("ReadWritePaths=\"-%s\"\n", c.Store)
	}
	if c.RAMDiskMB > 0 {
		text := fmt.Sprintf("[Unit]\nDescription=Holdfast: the RAM disk of the store\n[Mount]\nWhat=holdfast\nWhere=%s\nType=tmpfs\n"+
			"Options=size=%dm,mode=0700,nosuid,nodev,noexec\n", c.Store, c.RAMDiskMB)
		units[UnitDirectory+mountUnit(c.Store)] = NewFile([]byte(generated+text), 0o644)
		service += fmt.Sprintf(adopt, c.Store)
		service += fmt.Sprintf("# A mounted RAM disk gets a new size, and keeps its files.\n"+
			"ExecStartPre=-+/bin/sh -c 'mount -o remount,size=%dm \"$$0\"' \"%s\"\n", c.RAMDiskMB, c.Store)
	}
	if c.ArchiveDir != "" {
		mounts := MountUnits(c.ArchiveDir)
		unit += fmt.Sprintf("# The node waits for the archive's disk, but also starts without it.\nWants=%[1]s\nAfter=%[1]s\n", strings.Join(mounts, " "))
		service += fmt.Sprintf("ReadWritePaths=\"-%s\"\n", c.ArchiveDir) + fmt.Sprintf(adopt, c.ArchiveDir)
	}
	if unit != "" {
		units[StorageFile] = NewFile([]byte(generated+"[Unit]\n"+unit+"[Service]\n"+service), 0o644)
	}
	return units
}

// fitsUnit reports whether a path means the same in all settings of a unit, between double quotes.
func fitsUnit(dir string) bool {
	special := func(r rune) bool { return unicode.IsControl(r) || strings.ContainsRune(`"'\$%`, r) }
	return path.IsAbs(dir) && dir != "/" && !strings.ContainsFunc(dir, special)
}

// MountUnits returns the units of all mounts on which a directory may lie.
func MountUnits(dir string) (units []string) {
	for ; len(dir) > 1; dir = path.Dir(dir) {
		units = append(units, mountUnit(dir))
	}
	return units
}

// mountUnit returns the name that systemd demands for the mount of a directory.
func mountUnit(dir string) string {
	var name strings.Builder
	for i, b := range []byte(strings.Trim(dir, "/")) {
		alphanumeric := b < unicode.MaxASCII && (unicode.IsLetter(rune(b)) || unicode.IsDigit(rune(b)))
		switch {
		case b == '/':
			name.WriteByte('-')
		case alphanumeric || b == '_' || b == ':' || (b == '.' && i > 0):
			name.WriteByte(b)
		default:
			fmt.Fprintf(&name, `\x%02x`, b)
		}
	}
	return name.String() + ".mount"
}

func isMount(file string) bool { return isUnit(file) && strings.HasSuffix(file, ".mount") }

// isStorageUnit reports whether a file of a record came from [Config.Units].
func isStorageUnit(file string) bool { return file == StorageFile || isMount(file) }

// checkStorage refuses directories that no unit can name, and a RAM disk that would hide something.
func checkStorage(c Config, found Storage) error {
	const remedy = `must be an absolute path outside ` + ConfigDirectory + `, without any of "'\$%`
	switch {
	case c.ArchiveDir != "" && (!fitsUnit(c.ArchiveDir) || isConfig(c.ArchiveDir)):
		return errors.New("archive.dir " + remedy)
	case c.RAMDiskMB == 0:
		return nil
	case !fitsUnit(c.Store) || isConfig(c.Store):
		return errors.New("with ram_disk_mb, store " + remedy)
	case found.Mount == ramFileSystem:
		return nil
	case found.Mount != "":
		return fmt.Errorf("a disk is mounted on %s, and ram_disk_mb would replace it; remove that key, or set another store", c.Store)
	case found.Store == NoStore:
		return nil
	}
	hidden := fmt.Sprintf("%s is not empty, and the RAM disk of ram_disk_mb would hide its files", c.Store)
	move := fmt.Sprintf("run `systemctl stop holdfast && %s` as root on its machine", moveAway(c.Store))
	if len(c.Peers) == 0 {
		return fmt.Errorf("%s; take a backup, %s, and deploy with --restore; these steps stop the uplink, so they need direct ssh", hidden, move)
	}
	return fmt.Errorf("%s; set store to a new directory too, or change only one member at a time, so that it can copy the data from the others: "+
		"set the key in its holdfast.toml, %s, and deploy", hidden, move)
}

// moveAway returns a command that empties a store's directory. The directory itself may be a mount, which cannot be moved.
func moveAway(store string) string {
	return fmt.Sprintf(`mv %s/* "$(mktemp -d %s)"`, shell.Path(store), shell.Path(store+".old.XXXXXX"))
}

// changesStorage reports whether the service gets other directories.
func (c *Change) changesStorage() bool {
	return c.changes(StorageFile) || slices.Contains(c.Remove, StorageFile)
}

// inRAM reports whether the next boot takes the store that the node has after the change. A RAM disk that the
// configuration no longer has stays until then.
func (c *Change) inRAM() bool {
	return c.Member.Config.RAMDiskMB > 0 || c.Machine.Storage.Mount == ramFileSystem
}

// storageSteps returns the lines of the plan for the units of [Config.Units].
func (c *Change) storageSteps() (steps []string) {
	config := c.Member.Config
	switch {
	case !slices.ContainsFunc(c.Write, isMount):
	case c.Machine.Storage.Mount == ramFileSystem:
		steps = append(steps, fmt.Sprintf("give the RAM disk on %s a size of %d MB", config.Store, config.RAMDiskMB))
	default:
		steps = append(steps, fmt.Sprintf("mount a RAM disk of %d MB on %s", config.RAMDiskMB, config.Store))
	}
	if slices.ContainsFunc(c.Remove, isMount) {
		steps = append(steps, "remove the old RAM disk at the next boot, with the store on it")
	}
	if c.MovesStore() {
		steps = append(steps, fmt.Sprintf("move the store from %s to %s, which is not taken back once the node uses it", c.Machine.Config.Store, config.Store))
	}
	if c.changesStorage() {
		dirs := slices.DeleteFunc([]string{config.Store, config.ArchiveDir}, func(dir string) bool { return dir == "" })
		steps = append(steps, "let the service write to "+strings.Join(dirs, " and "))
	}
	return steps
}
