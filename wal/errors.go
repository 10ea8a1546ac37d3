package wal

import (
	"errors"
	"fmt"
	"syscall"

	"holdfast/protocol"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
)

// Refusals: nothing was touched, and the text that wraps them names both sides.
var (
	// ErrLocked: another process (or another Dir of this one) holds the folder.
	ErrLocked = indexdb.ErrLocked
	// ErrForeign: the folder belongs to another cluster or member, or to
	// something else altogether.
	ErrForeign = errors.New("has a different owner")
	// ErrUnknownFormat: the folder was written by another release, newer or so old that
	// this one cannot read it.
	ErrUnknownFormat = protocol.ErrUnknownFormat
	// ErrDiskFull: there is no room for the change; the store is unharmed and
	// the same call can succeed later.
	ErrDiskFull = fsys.ErrDiskFull
	// ErrNoResources: a commit needed a file descriptor or kernel memory, and got none. The caller
	// waits as for a full disk, so such an error also matches ErrDiskFull. Its text names the remedy.
	ErrNoResources = errors.New("the system lacks a resource")
	// ErrRemoved: a file of the store has lost its name while it is open. What was
	// written is in it, but nothing of it outlives the process unless the store is
	// closed and Dir.Reattach writes it again.
	ErrRemoved = errors.New("its file was removed while in use")
	// ErrInvalidWrite: the change contradicts what the store holds (a gap, a
	// rewrite of committed entries, a checkpoint that goes back) or is too large for one; a bug of the
	// caller. Nothing was changed.
	ErrInvalidWrite = errors.New("invalid write")
)

// Answers about what a store has.
var (
	// ErrClosed: the store or folder was closed.
	ErrClosed = errors.New("closed")
	// ErrCompacted: entries below First may be gone.
	ErrCompacted = errors.New("below the first complete entry")
	// ErrNotPresent: the log does not hold this entry (any more), or the entry
	// has no such bytes.
	ErrNotPresent = errors.New("not present")
	// ErrNoFounding: the founding of the lineage is not among the entries that a
	// copy would have, so the copy would not belong to that lineage.
	ErrNoFounding = errors.New("the log does not contain the founding of this lineage yet")
	// ErrCheckpointMoved: a checkpoint was made while it was being read; start
	// again.
	ErrCheckpointMoved = errors.New("a newer checkpoint was made")
)

// resourceError is an ErrNoResources.
type resourceError struct {
	cause  error
	remedy string
}

// asResourceError returns nil if a system error has another cause.
func asResourceError(err error) *resourceError {
	switch {
	case errors.Is(err, syscall.EMFILE):
		return &resourceError{err, "the process has no file descriptor left: close client connections, or raise its limit (LimitNOFILE= or ulimit -n)"}
	case errors.Is(err, syscall.ENFILE):
		return &resourceError{err, "the machine has no file descriptor left: stop the program that holds them, or raise the sysctl fs.file-max"}
	case errors.Is(err, syscall.ENOMEM):
		return &resourceError{err, "the kernel has no memory left: free some, or raise the memory limit of the service"}
	}
	return nil
}

func (e *resourceError) Error() string   { return fmt.Sprintf("%v; %s", e.cause, e.remedy) }
func (e *resourceError) Unwrap() []error { return []error{e.cause, ErrNoResources, ErrDiskFull} }

// DamageError says that a store can no longer be trusted. Every cause (bad
// checksum, short file, panic of the database, memory-map fault, failed write
// or fsync) arrives as this one type, and once a store has returned it, it
// returns it from every call. The way on is to close the store and to
// quarantine it. The exception is a HoleError.
type DamageError struct {
	Path string // the store's index
	What string // what was found and where
	Err  error  // the cause; may be nil
}

// Error says which file is damaged, and what was found.
func (e *DamageError) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("store %s is corrupt: %s", e.Path, e.What)
	}
	return fmt.Sprintf("store %s is corrupt: %s: %v", e.Path, e.What, e.Err)
}

// Unwrap returns the cause.
func (e *DamageError) Unwrap() error { return e.Err }

// beyondEndError is the ErrNotPresent of a read past the end of an entry. Reading ahead causes one for
// each entry, so it formats its text late.
type beyondEndError struct {
	index  uint64
	offset uint32
}

func (e *beyondEndError) Error() string {
	return fmt.Sprintf("read entry %d at %d: %v", e.index, e.offset, ErrNotPresent)
}

func (e *beyondEndError) Unwrap() error { return ErrNotPresent }
