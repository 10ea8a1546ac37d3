package fsys

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// TemporarySuffix ends the name of a file that is not complete yet.
const TemporarySuffix = ".tmp"

// ErrDiskFull marks the errors that mean a lack of space.
var ErrDiskFull = errors.New("no free space on the disk")

// Ops performs every operation on the names and small files of a store directory, so that a test
// can stop the process before any of them. A store also asks it before each commit.
type Ops struct {
	// Before, when set, is asked before each operation; its error takes the
	// operation's place.
	Before func(operation, path string) error
}

// Step asks Before, and classifies a full disk.
func (d Ops) Step(operation, path string, act func() error) error {
	if err := d.Ask(operation, path); err != nil {
		return err
	}
	return AsDiskFull(act())
}

// Ask is for operations that somebody else carries out.
func (d Ops) Ask(operation, path string) error {
	if d.Before == nil {
		return nil
	}
	return AsDiskFull(d.Before(operation, path))
}

// Replace puts a file with this content at path: after a crash either the old
// file or the whole new one is there.
func (d Ops) Replace(path string, content []byte) error {
	temporary := path + TemporarySuffix
	if err := d.Step("write", temporary, func() error { return writeSynced(temporary, content) }); err != nil {
		return fmt.Errorf("write %s: %w", temporary, err)
	}
	return d.Rename(temporary, path)
}

// ErrUncertain marks a rename that happened, but perhaps not durably.
var ErrUncertain = errors.New("it may not survive a crash")

// Rename gives a file its final name, durably. The directories of both names are
// synced, that of the new one first, so that a crash leaves the file under at
// least one of them.
func (d Ops) Rename(from, to string) error {
	if err := d.Step("rename", to, func() error { return os.Rename(from, to) }); err != nil {
		return err
	}
	err := d.SyncDir(filepath.Dir(to))
	if err == nil && filepath.Dir(from) != filepath.Dir(to) {
		err = d.SyncDir(filepath.Dir(from))
	}
	if err != nil {
		return fmt.Errorf("rename %s: %w: %w", to, ErrUncertain, err)
	}
	return nil
}

// Remove deletes a file that nothing refers to; it may be gone already.
func (d Ops) Remove(path string) error {
	return d.Step("remove", path, func() error {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	})
}

// MakeDirs is MakeDir, for one above which others may be missing. A process before
// may have been killed when it had made some of them, the last one not durably.
func (d Ops) MakeDirs(path string, mode os.FileMode) error {
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		if err := d.MakeDirs(filepath.Dir(path), 0o755); err != nil {
			return err
		}
	}
	return d.MakeDir(path, mode)
}

// MakeDir creates a directory, durably; it may exist already, and perhaps not
// durably so.
func (d Ops) MakeDir(path string, mode os.FileMode) error {
	return d.Step("mkdir", path, func() error {
		err := os.Mkdir(path, mode)
		existed := errors.Is(err, os.ErrExist)
		if err == nil {
			err = HandOver(path)
		}
		if err != nil && !existed {
			return err
		}
		err = SyncPath(filepath.Dir(path))
		if existed && (errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EINVAL)) {
			return nil // it is in a directory of somebody else, who made it, or of a file system that syncs none
		}
		return err
	})
}

// SyncDir makes the names in a directory durable.
func (d Ops) SyncDir(path string) error {
	return d.Step("sync", path, func() error { return SyncPath(path) })
}

// Create creates a file, in the place of an older one.
func Create(path string) (*os.File, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if err := HandOver(path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	DisableCopyOnWrite(f)
	return f, nil
}

// HandOver gives what root has made to the owner of the directory that it is in. The store
// of a service is in a directory of its own user, who could not read what
// `sudo holdfast compact` leaves there.
func HandOver(path string) error {
	if os.Geteuid() != 0 {
		return nil
	}
	var parent syscall.Stat_t
	if err := syscall.Stat(filepath.Dir(path), &parent); err != nil || parent.Uid == 0 {
		return err
	}
	return os.Lchown(path, int(parent.Uid), int(parent.Gid))
}

func writeSynced(path string, content []byte) error {
	f, err := Create(path)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// OnDisk is what a file takes on the disk: less than its length where it has holes.
func OnDisk(info os.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return min(info.Size(), st.Blocks*512)
	}
	return info.Size()
}

// SyncPath flushes a file or the names in a directory.
func SyncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// SyncTree flushes all that lies below a directory, and the names that lead to it. It skips what this process cannot
// open, such as lost+found, because the process cannot rely on that either.
func SyncTree(dir string) error {
	dir = filepath.Clean(dir) + "/" // the slash follows a link
	for below := dir; hasParent(below); below += "../" {
		_ = SyncPath(below + "..") // it may be somebody else's, or on a file system that syncs nothing
	}
	return filepath.WalkDir(dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || !(entry.IsDir() || entry.Type().IsRegular()) {
			return nil
		}
		f, err := os.Open(path)
		if err != nil {
			return nil
		}
		return AsDiskFull(errors.Join(f.Sync(), f.Close()))
	})
}

// hasParent reports whether a directory, with a slash at its end, lies in another one of the same file system.
func hasParent(dir string) bool {
	var own, parent syscall.Stat_t
	err := errors.Join(syscall.Stat(dir, &own), syscall.Stat(dir+"..", &parent))
	return err == nil && own.Dev == parent.Dev && own.Ino != parent.Ino
}

// AsDiskFull marks the errors of the operating system that mean a lack of space.
func AsDiskFull(err error) error {
	if err == nil || errors.Is(err, ErrDiskFull) {
		return err
	}
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EFBIG) {
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	}
	return err
}
