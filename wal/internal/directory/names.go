package directory

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"holdfast/wal/internal/fsys"
)

// The names in a store directory.
const (
	LockName         = "lock"        // locked while a process uses the directory
	PointerName      = "current"     // says which store is the current one
	StageName        = "stage.db"    // the index of a snapshot that is being received
	QuarantineName   = "quarantine"  // the directory of quarantined stores
	CorruptName      = "corrupt"     // the directory with the stored bytes of entries that could not be repaired
	LostAndFoundName = "lost+found"  // belongs to the file system, if the directory is a mount point
	ResolverName     = "jwt"         // belongs to the NATS server, if its resolver has the directory that nsc suggests
	LastBackupName   = "last-backup" // belongs to the node, which notes the time of the cluster's last backup in it
	LoginsName       = "logins"      // belongs to the node, which notes in it that logins have protected the data
	NoticesName      = "notices"     // belongs to the node, which counts in it for how long the losses of its archive have shown
	WatchersName     = "watchers"    // belongs to the node, which lists its watchers in it between a stop and a start
	OutgrownName     = "outgrown"    // only release 1.1 writes and reads it; it stays for the way back
	EventsName       = "events"      // belongs to the node, which keeps its events in it if it has no better place

	IndexSuffix   = ".db"
	SegmentSuffix = ".seg"
	NoteSuffix    = ".txt"

	// HolderBytes at the start of the lock file name the process that holds it.
	HolderBytes = 32
)

// IndexName is the name of the index of the store with that serial number. The path of its index
// stands for a store.
func IndexName(serial uint64) string { return fmt.Sprintf("store-%06d%s", serial, IndexSuffix) }

// SegmentPath returns the path of the segment file that belongs to an index.
func SegmentPath(index string) string {
	if final, ok := strings.CutSuffix(index, fsys.TemporarySuffix); ok {
		return SegmentPath(final) + fsys.TemporarySuffix
	}
	return strings.TrimSuffix(index, IndexSuffix) + SegmentSuffix
}

// IndexPath returns the path of the index, given the path of either file of a store.
func IndexPath(file string) string {
	if base, ok := strings.CutSuffix(file, SegmentSuffix); ok {
		return base + IndexSuffix
	}
	return file
}

// Serial returns the serial number in the name of either file of a store.
func Serial(name string) (uint64, bool) {
	digits, ok := strings.CutPrefix(IndexPath(name), "store-")
	if !ok {
		return 0, false
	}
	if digits, ok = strings.CutSuffix(digits, IndexSuffix); !ok {
		return 0, false
	}
	serial, err := strconv.ParseUint(digits, 10, 64)
	return serial, err == nil && serial > 0
}

// Serials returns the serial numbers of the stores that have a file among the names, ascending.
func Serials(names []string) (serials []uint64) {
	for _, name := range names {
		if serial, ok := Serial(name); ok {
			serials = append(serials, serial)
		}
	}
	slices.Sort(serials)
	return slices.Compact(serials)
}

// Bytes is what the files of a store take on the disk. It is zero only if neither exists.
func Bytes(index string) (bytes int64) {
	for _, path := range []string{index, SegmentPath(index)} {
		if info, err := os.Stat(path); err == nil {
			bytes += max(1, fsys.OnDisk(info))
		}
	}
	return bytes
}

// Only the index can say whether a store was ever used. So the index gets its name first and loses
// it last, and a crash never leaves a segment file alone.

// Install gives the files of a complete store their final names, durably.
func Install(ops fsys.Ops, from, to string) error {
	if err := ops.Rename(from, to); err != nil {
		return err
	}
	return ops.Rename(SegmentPath(from), SegmentPath(to))
}

// Remove deletes the files of a store, as far as they exist.
func Remove(ops fsys.Ops, index string) error {
	if _, err := os.Lstat(SegmentPath(index)); err == nil {
		if err := ops.Remove(SegmentPath(index)); err != nil {
			return err
		}
		if err := ops.SyncDir(filepath.Dir(index)); err != nil {
			return err
		}
	}
	return ops.Remove(index)
}

// Move moves the files of a store to another directory, as far as they exist. It can be repeated
// after a crash, which may have left a file under both names.
func Move(ops fsys.Ops, from, to string) error {
	for _, move := range [][2]string{{SegmentPath(from), SegmentPath(to)}, {from, to}} {
		source, err := os.Lstat(move[0])
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if target, _ := os.Lstat(move[1]); err == nil && os.SameFile(source, target) {
			if err = ops.Remove(move[0]); err == nil {
				err = ops.SyncDir(filepath.Dir(from))
			}
		} else {
			err = ops.Rename(move[0], move[1])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Taken reports whether a file of another store is at the place that Move would move a store to.
func Taken(from, to string) (bool, error) {
	for _, move := range [][2]string{{from, to}, {SegmentPath(from), SegmentPath(to)}} {
		target, err := os.Lstat(move[1])
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return false, err
		}
		source, err := os.Lstat(move[0])
		if err != nil && move[0] != from {
			continue // the segment file has moved already
		}
		return !os.SameFile(source, target), nil
	}
	return false, nil
}
