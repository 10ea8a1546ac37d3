package indexdb

import (
	"errors"
	"fmt"
	"math"
	"os"
	"runtime/debug"
	"sync/atomic"
	"syscall"
	"time"

	bolt "go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
)

// LockTimeout bounds the wait for bbolt's lock on the file. The directory's lock is held, so only a
// foreign tool can have it.
const LockTimeout = 200 * time.Millisecond

var (
	// ErrLocked says that another program has the file open.
	ErrLocked = errors.New("in use")
	// ErrTooShort says that a transaction did not fit into the file, and was rolled back.
	ErrTooShort = fmt.Errorf("%w: the index cannot grow", fsys.ErrDiskFull)

	errStuck = errors.New("the database is stuck after a panic")
)

// DB is an open index. Begin and End may be called by any goroutine. All other methods belong to
// the goroutine that commits.
type DB struct {
	// File is bbolt's own descriptor.
	File *fsys.Handle
	bolt *bolt.DB
	// metas maps the two meta pages, so that they can be checked without a system call.
	metas []byte
	// stuck: a panic may have left bbolt's locks held, so bbolt must not be called again.
	stuck atomic.Bool
	// maxLength is the size of the memory map if the address space cannot hold a larger one.
	maxLength int64
	space     Space
}

// Open opens a file that Check has accepted, or initializes an empty one. It reserves mapBytes of
// address space, because a writer that has to enlarge the map waits for all readers.
func Open(path string, mapBytes int64) (*DB, error) {
	d := &DB{maxLength: math.MaxInt}
	var file *os.File
	options := &bolt.Options{
		Timeout:         LockTimeout,
		NoFreelistSync:  true, // Update decides for each transaction
		FreelistType:    bolt.FreelistMapType,
		PageSize:        layout.PageSize,
		InitialMmapSize: int(min(mapBytes, math.MaxInt/2+1)),
		OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
			file, err = os.OpenFile(name, flag&^os.O_CREATE, mode)
			return file, err
		},
	}
	open := func() (err error) {
		d.bolt, err = bolt.Open(path, 0o600, options)
		return err
	}
	if mapBytes > math.MaxInt/2 { // a 32-bit process
		d.limitMap(path, options)
	}
	err := fsys.Guard(open)
	if errors.Is(err, syscall.ENOMEM) {
		d.limitMap(path, options)
		err = fsys.Guard(open)
	}
	if errors.Is(err, bolterrors.ErrTimeout) || errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fmt.Errorf("open %s: %w by a program that ignores the directory's lock", path, ErrLocked)
	}
	if err != nil {
		if caught := (*fsys.PanicError)(nil); errors.As(err, &caught) && file != nil {
			file.Close() // the error is the one that counts
		}
		return nil, err
	}
	d.File = fsys.Watch(file)
	d.bolt.AllocSize = 0 // only Grow makes the file longer
	if d.metas, err = syscall.Mmap(int(file.Fd()), 0, 2*layout.PageSize, syscall.PROT_READ, syscall.MAP_SHARED); err == nil {
		err = d.measure()
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// limitMap is for a process with less address space than the map wants. It takes up to half of the
// largest free range, or as much as the file needs. The file must not outgrow that map: bbolt would
// replace the map within a commit, and have none at all if that fails.
func (d *DB) limitMap(path string, options *bolt.Options) {
	const margin = 2 << 20
	least := margin
	if info, err := os.Stat(path); err == nil {
		least += int(min(info.Size(), math.MaxInt-margin))
	}
	most := options.InitialMmapSize
	for ; most > least; most /= 2 {
		if canMap(path, most) {
			most /= 2
			break
		}
	}
	options.InitialMmapSize = max(most, least)
	d.maxLength = int64(options.InitialMmapSize - margin/2)
}

// canMap tries the map that bbolt makes. An anonymous map would prove less: qemu-user, for example,
// grants that, but refuses to map a file with more bytes than the machine has RAM.
func canMap(path string, bytes int) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	probe, err := syscall.Mmap(int(file.Fd()), 0, bytes, syscall.PROT_READ, syscall.MAP_SHARED)
	return err == nil && syscall.Munmap(probe) == nil
}

// Close gives the file up. After a panic that left locks held, bbolt's map stays until the process ends.
func (d *DB) Close() error {
	if d.metas != nil {
		syscall.Munmap(d.metas)
	}
	if d.stuck.Load() {
		return d.File.Close()
	}
	return fsys.Guard(d.bolt.Close)
}

// metaPages is the used part of both meta pages.
type metaPages [2][pagecheck.MetaBytes]byte

func (d *DB) copyMetas(m *metaPages) (err error) {
	defer fsys.Catch(&err, debug.SetPanicOnFault(true))
	copy(m[0][:], d.metas)
	copy(m[1][:], d.metas[layout.PageSize:])
	return nil
}

// Transaction returns the number of the newest transaction whose meta page is intact.
func (d *DB) Transaction() (uint64, error) {
	var m metaPages
	if err := d.copyMetas(&m); err != nil {
		return 0, err
	}
	even, wrongEven := pagecheck.ReadMeta(m[0][:], 0)
	odd, wrongOdd := pagecheck.ReadMeta(m[1][:], 1)
	if wrongEven != nil && wrongOdd != nil { // a reader may see one of them half written
		return 0, wrongEven
	}
	return max(even.Tx, odd.Tx), nil
}

// Begin starts a read transaction, which the caller passes to End.
func (d *DB) Begin() (*bolt.Tx, error) { return d.begin(false) }

func (d *DB) begin(writable bool) (tx *bolt.Tx, err error) {
	if d.stuck.Load() {
		return nil, errStuck
	}
	// A fault or panic within bbolt's Begin would leave its locks held.
	if _, err := d.Transaction(); err != nil {
		return nil, err
	}
	err = fsys.Guard(func() (err error) {
		tx, err = d.bolt.Begin(writable)
		return err
	})
	if _, caught := err.(*fsys.PanicError); caught {
		d.stuck.Store(true)
	}
	return tx, err
}

// End closes a transaction without a change.
func (d *DB) End(tx *bolt.Tx) {
	if d.stuck.Load() {
		return
	}
	if err := fsys.Guard(tx.Rollback); err != nil && !errors.Is(err, bolterrors.ErrTxClosed) {
		d.stuck.Store(true)
	}
}

// Readers is the number of open read transactions.
func (d *DB) Readers() int { return d.bolt.Stats().OpenTxN }

// Update calls fn with a write transaction, stores head as its head record, and commits it. With
// list, the transaction also stores the list of free pages, which saves the next Open a walk.
//
// The transaction never makes the file longer, because bbolt hides the cause when that fails. If it
// does not fit, the error is ErrTooShort. After that or any other fsys.ErrDiskFull, the file is
// unchanged. After any other error its state is unknown.
func (d *DB) Update(head *layout.Head, list bool, fn func(*Writer) error) error {
	var before, after metaPages
	if err := d.copyMetas(&before); err != nil {
		return err
	}
	tx, err := d.begin(true)
	if err != nil {
		return err
	}
	d.bolt.MaxSize, d.bolt.NoFreelistSync = int(d.space.Length), !list
	err = fsys.Guard(func() error {
		w, err := newWriter(tx, head)
		if err == nil {
			err = fn(w)
		}
		if err == nil {
			err = w.putHead()
		}
		if err == nil {
			err = tx.Commit()
		}
		return err
	})
	if err == nil {
		return d.measure()
	}
	d.End(tx)
	if errors.Is(err, bolterrors.ErrMaxSizeReached) {
		return ErrTooShort
	}
	if !errors.Is(fsys.AsDiskFull(err), fsys.ErrDiskFull) {
		return err
	}
	if d.copyMetas(&after) != nil || after != before {
		return fmt.Errorf("the outcome of a transaction is unknown: %v", err) // so it is no ErrDiskFull
	}
	return fsys.AsDiskFull(err)
}
