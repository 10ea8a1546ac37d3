package fsys

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Handle is an open file that notices when it loses its name.
type Handle struct {
	*os.File
	// counted: the file system counts the names of a file. located: it says which file a name
	// belongs to.
	counted, located bool
}

// Watch finds out what the file system reports about names.
func Watch(file *os.File) *Handle {
	h := &Handle{File: file}
	links, _, err := h.stat()
	h.counted = err == nil && links > 0
	there, err := Names(file.Name(), file)
	h.located = there && err == nil
	// A file that is already removed fails both probes on any file system. Its loss must still be reported.
	if _, err := os.Lstat(file.Name()); errors.Is(err, os.ErrNotExist) {
		h.counted, h.located = true, true
	}
	return h
}

// stat does not ask for timestamps. Linux would then give the next write a precise timestamp,
// which costs an update of the inode.
func (h *Handle) stat() (links uint64, size int64, err error) {
	const wanted = unix.STATX_NLINK | unix.STATX_SIZE
	var x unix.Statx_t
	if unix.Statx(int(h.Fd()), "", unix.AT_EMPTY_PATH, wanted, &x) == nil && x.Mask&wanted == wanted {
		return uint64(x.Nlink), int64(x.Size), nil
	}
	var st syscall.Stat_t
	err = IgnoringInterrupts(func() error { return syscall.Fstat(int(h.Fd()), &st) })
	return uint64(st.Nlink), st.Size, err
}

// Check reports whether the file still has a name somewhere. It fails if the file is shorter than length.
func (h *Handle) Check(length int64) (named bool, err error) {
	links, size, err := h.stat()
	if err == nil && size < length {
		err = fmt.Errorf("%s is too short: %d bytes of %d", filepath.Base(h.Name()), size, length)
	}
	return links > 0 || !h.counted, err
}

// InPlace reports whether the file's path still names it, or cannot be checked.
func (h *Handle) InPlace() bool {
	if !h.located {
		return true
	}
	there, err := Names(h.Name(), h.File)
	return there || err != nil
}

// Dup returns another descriptor of the file.
func (h *Handle) Dup() (*os.File, error) {
	fd, err := unix.FcntlInt(h.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), h.Name()), nil
}

// Names reports whether a path names an open file. After an error that is unknown.
func Names(path string, file *os.File) (bool, error) {
	there, err := os.Lstat(path)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	open, err := file.Stat()
	return err == nil && os.SameFile(there, open), err
}

// TryLock locks a file, with syscall.LOCK_SH or syscall.LOCK_EX. It returns syscall.EWOULDBLOCK
// instead of waiting.
func TryLock(file *os.File, how int) error {
	return IgnoringInterrupts(func() error { return syscall.Flock(int(file.Fd()), how|syscall.LOCK_NB) })
}

// CloseLocked unlocks a file and closes it. Closing alone would leave the lock with a child process that has not
// reached its exec yet.
func CloseLocked(file *os.File) error {
	return errors.Join(TryLock(file, syscall.LOCK_UN), file.Close())
}

// Map maps a whole file of at least so many bytes for reading. The caller reads it under Guard,
// and unmaps it.
func Map(path string, least int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return MapFile(f, least)
}

// MapFile is Map for an open file.
func MapFile(f *os.File, least int64) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() < least {
		return nil, fmt.Errorf("the file is too short: %d bytes", info.Size())
	}
	if info.Size() > math.MaxInt {
		return nil, fmt.Errorf("map a file of %d bytes: %w", info.Size(), syscall.ENOMEM)
	}
	data, err := syscall.Mmap(int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("map the file: %w", err)
	}
	return data, nil
}
