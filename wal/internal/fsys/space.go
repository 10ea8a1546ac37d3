package fsys

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// UnknownSpace is the free space of a file system that does not report a size, such as ramfs.
// An allocation finds out when it is full.
const UnknownSpace = 1 << 50

// ErrNoHoles says that the file system cannot release blocks within a file.
var ErrNoHoles = errors.New("the file system does not support holes")

// IgnoringInterrupts repeats a system call until no signal interrupts it.
func IgnoringInterrupts(call func() error) error {
	for {
		if err := call(); err != syscall.EINTR {
			return err
		}
	}
}

// Available returns the free space, in bytes, of the file system that holds a file.
func Available(file *os.File) int64 {
	var fs unix.Statfs_t
	if IgnoringInterrupts(func() error { return unix.Fstatfs(int(file.Fd()), &fs) }) != nil {
		return UnknownSpace
	}
	return availableOf(&fs)
}

// availableOf counts in fragments. Bsize is only the preferred size of a transfer, and can be
// hundreds of times larger on NFS, virtiofs and FUSE.
func availableOf(fs *unix.Statfs_t) int64 {
	if fs.Blocks == 0 {
		return UnknownSpace
	}
	return int64(min(fs.Bavail, UnknownSpace>>10)) * int64(cmp.Or(fs.Frsize, fs.Bsize))
}

// Allocate gives blocks to a part of a file, which may lie behind its end. A file system that
// cannot allocate in advance only makes the file longer. After an error the file has its old length.
func Allocate(file *os.File, from, to int64) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	err = IgnoringInterrupts(func() error { return syscall.Fallocate(int(file.Fd()), 0, from, to-from) })
	switch {
	case errors.Is(err, errors.ErrUnsupported) && to <= info.Size():
		err = nil
	case errors.Is(err, errors.ErrUnsupported):
		err = file.Truncate(to)
	case err != nil && to > info.Size():
		err = errors.Join(err, file.Truncate(info.Size()))
	}
	if err != nil {
		return fmt.Errorf("allocate %d bytes in %s: %w", to-from, file.Name(), AsDiskFull(err))
	}
	return nil
}

// Punch returns the blocks of a part of a file to the file system. The file keeps its length.
func Punch(file *os.File, from, to int64) error {
	err := IgnoringInterrupts(func() error {
		return syscall.Fallocate(int(file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from, to-from)
	})
	if errors.Is(err, errors.ErrUnsupported) {
		return ErrNoHoles
	}
	return AsDiskFull(err)
}

// NextData returns the first part of a file between at and end that is not a hole. It is empty, at
// end, if there is none. Blocks that were allocated and never written may count as a hole.
func NextData(file *os.File, at, end int64) (from, to int64) {
	from, err := file.Seek(at, unix.SEEK_DATA)
	if errors.Is(err, syscall.ENXIO) || err == nil && from >= end {
		return end, end
	}
	if err != nil {
		return at, end
	}
	if hole, err := file.Seek(from, unix.SEEK_HOLE); err == nil && hole > from {
		return from, min(hole, end)
	}
	return from, end
}

// SyncData waits until the content of a file is on the disk.
func SyncData(file *os.File) error {
	return AsDiskFull(IgnoringInterrupts(func() error { return syscall.Fdatasync(int(file.Fd())) }))
}

// noCopyOnWrite is the attribute that `chattr +C` sets (FS_NOCOW_FL).
const noCopyOnWrite = 0x00800000

// zfsMagic is the type that statfs(2) reports for ZFS.
const zfsMagic = 0x2fc12fc1

func fileSystemType(file *os.File) uint32 {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(file.Fd()), &fs) != nil {
		return 0
	}
	return uint32(fs.Type)
}

// DisableCopyOnWrite makes btrfs overwrite an empty file in place, or the files that a directory
// gets later. Otherwise every write needs new blocks, and allocated blocks are no reserve.
// Warning reports a file for which this has failed.
func DisableCopyOnWrite(file *os.File) {
	if fileSystemType(file) != unix.BTRFS_SUPER_MAGIC {
		return
	}
	if flags, err := unix.IoctlGetUint32(int(file.Fd()), unix.FS_IOC_GETFLAGS); err == nil && flags&noCopyOnWrite == 0 {
		_ = unix.IoctlSetPointerInt(int(file.Fd()), unix.FS_IOC_SETFLAGS, int(flags|noCopyOnWrite))
	}
}

// Warning says why a file cannot keep a reserve for a full disk, and names the remedy. It is empty
// for most file systems.
func Warning(file *os.File) string {
	kind := fileSystemType(file)
	inPlace := true
	if kind == unix.BTRFS_SUPER_MAGIC {
		flags, err := unix.IoctlGetUint32(int(file.Fd()), unix.FS_IOC_GETFLAGS)
		inPlace = err == nil && flags&noCopyOnWrite != 0
	}
	return warningFor(kind, inPlace)
}

func warningFor(kind uint32, inPlace bool) string {
	const risk = "so it cannot reserve space: if the disk fills up, reads by consumers, deletes and restarts may fail until there is free space; "
	switch {
	case kind == zfsMagic:
		return "the store is on ZFS, which copies on write, " + risk + "set store_limit_mb below the free space of the dataset, and give the dataset a reservation"
	case !inPlace:
		return "the store's files are copy-on-write files of btrfs, " + risk + "stop the node and run `holdfast compact`, which writes them again without that attribute"
	}
	return ""
}
