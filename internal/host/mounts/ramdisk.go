package mounts

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"holdfast/internal/host/shell"
)

// RAMDiskWarning returns "" if a store is on a RAM disk of sizeMB, or if sizeMB is 0. Otherwise it says that the key
// ram_disk_mb has no effect, and gives the remedy. A node has no right to mount anything.
func RAMDiskWarning(store string, sizeMB int) string {
	if sizeMB == 0 {
		return ""
	}
	store, _ = filepath.Abs(store) // it fails only without a working directory
	stat, _ := fileSystemOf(store) // an unknown file system has no size
	foundMB := int64(stat.Blocks) * int64(stat.Bsize) >> 20
	hasSize := IsInMemory(store) && foundMB > 0 // ramfs has none
	switch {
	case hasSize && foundMB == int64(sizeMB):
		return ""
	case hasSize && IsMounted(store):
		return fmt.Sprintf("ram_disk_mb = %d has no effect, because the RAM disk of the store has %d MB; run `mount -o remount,size=%[1]dm %[3]s`, "+
			"and set that size in %[4]s if the RAM disk is listed there", sizeMB, foundMB, shell.Path(store), Table)
	}
	owner := "holdfast"
	var directory syscall.Stat_t
	if syscall.Stat(store, &directory) == nil {
		owner = strconv.Itoa(int(directory.Uid))
	}
	line := fmt.Sprintf("holdfast %s tmpfs size=%dm,mode=0700,uid=%s,nosuid,nodev,noexec 0 0", strings.ReplaceAll(store, " ", `\040`), sizeMB, owner)
	return fmt.Sprintf("ram_disk_mb = %d has no effect, because the store has no RAM disk of its own, and only `holdfast deploy` mounts one; "+
		"remove the key, or else set archive.dir, add the line `%s` to %s, stop the node, move the store's files away, "+
		"run `mount %s`, move the files back, and start the node", sizeMB, line, Table, shell.Path(store))
}
