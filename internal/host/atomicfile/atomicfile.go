// Package atomicfile writes files that get their name only when they are complete and durable.
package atomicfile

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

// ErrNotDurable means that the file has its name, but the sync of its directory has failed.
var ErrNotDurable = errors.New("may not survive a power loss")

// Write creates or replaces the file at path.
func Write(path string, content []byte, mode os.FileMode) error {
	return write(path, content, func(temporary *os.File) error { return temporary.Chmod(mode) })
}

// Replace gives an existing file other content. The file keeps its owner and its mode, and a link to it stays a link.
func Replace(path string, content []byte) error {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	owner := info.Sys().(*syscall.Stat_t)
	return write(path, content, func(temporary *os.File) error {
		return errors.Join(temporary.Chown(int(owner.Uid), int(owner.Gid)), temporary.Chmod(info.Mode().Perm()))
	})
}

func write(path string, content []byte, setAccess func(temporary *os.File) error) error {
	temporary, err := os.CreateTemp(filepath.Dir(path), ".new-")
	if err != nil {
		return err
	}
	_, err = temporary.Write(content)
	return Finish(temporary, path, errors.Join(err, setAccess(temporary)))
}

// Finish closes a temporary file in the directory of path, and renames it to path. If the caller's writes have failed
// with err, or a later step fails before the rename, it removes the file and leaves path untouched.
func Finish(temporary *os.File, path string, err error) error {
	if err == nil {
		err = temporary.Sync()
	}
	err = errors.Join(err, temporary.Close())
	if err == nil {
		err = os.Rename(temporary.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary.Name()))
	}
	if err := SyncDir(filepath.Dir(path)); err != nil {
		return fmt.Errorf("%s is complete, but %w: %w", path, ErrNotDurable, err)
	}
	return nil
}

// SyncDir ignores a directory that cannot be read, and a file system that syncs no directories.
func SyncDir(path string) error {
	dir, err := os.Open(path)
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}
