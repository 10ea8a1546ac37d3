// Package ramdisk keeps the files of tests in RAM.
package ramdisk

import (
	"os"
	"syscall"
)

// enoughMemory is more than the tests of a package store at any time, in bytes.
const enoughMemory = 1 << 30

// Use puts the temporary directories of this process on Linux's RAM disk, unless TMPDIR names a place.
// A killed process leaves the same files there as on a disk. But a disk may pause for many seconds because another
// process is busy, and that would fail the tests.
func Use() {
	const ramDisk = "/dev/shm"
	var disk syscall.Statfs_t
	if os.Getenv("TMPDIR") != "" || syscall.Statfs(ramDisk, &disk) != nil || int64(disk.Bavail)*int64(disk.Bsize) < enoughMemory {
		return
	}
	if probe, err := os.MkdirTemp(ramDisk, "holdfast-"); err == nil {
		os.Remove(probe)
		os.Setenv("TMPDIR", ramDisk)
	}
}
