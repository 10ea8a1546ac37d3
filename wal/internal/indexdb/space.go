package indexdb

import (
	"errors"
	"fmt"
	"time"

	bolt "go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

// Space says how the bytes of the file are used.
type Space struct {
	Length int64 // of the file
	OnDisk int64 // what it takes on the disk
	End    int64 // of bbolt's pages; the rest of the file is allocated in advance
	Free   int64 // the free pages before End
	Holes  int64 // the part of Free that has no blocks
}

// Tail is the size of the allocated blocks behind the pages. A value larger than a page may need them.
func (s Space) Tail() int64 { return max(0, s.Length-s.End-layout.PageSize) }

// Spare is how much a transaction can write without new blocks.
func (s Space) Spare() int64 { return s.Free - s.Holes + s.Tail() }

// Live is the size of the pages in use.
func (s Space) Live() int64 { return s.End - s.Free }

// Allocated is the size of the blocks that the file has, before any compression.
func (s Space) Allocated() int64 { return s.Length - s.Holes }

// Space returns the use of the file after its last change.
func (d *DB) Space() Space { return d.space }

// MaxGrowth is how much longer the address space lets the file become.
func (d *DB) MaxGrowth() int64 { return max(0, d.maxLength-d.space.Length) }

func (d *DB) measure() error {
	info, err := d.File.Stat()
	if err != nil {
		return err
	}
	tx, err := d.begin(false)
	if err != nil {
		return err
	}
	s := Space{Length: info.Size(), OnDisk: fsys.OnDisk(info), End: tx.Size()}
	d.End(tx)
	if s.Length < s.End {
		return fmt.Errorf("the file is too short: %d bytes of %d", s.Length, s.End)
	}
	stats := d.bolt.Stats()
	s.Free = int64(stats.FreePageN+stats.PendingPageN) * layout.PageSize
	s.Holes = min(s.Length-s.OnDisk, s.Free)
	d.space = s
	return nil
}

// Grow makes the file longer by so many bytes, with blocks behind them.
func (d *DB) Grow(bytes int64) error {
	if bytes > d.MaxGrowth() {
		return fmt.Errorf("%w: the address space limits the index to %d bytes", fsys.ErrDiskFull, d.maxLength)
	}
	if err := fsys.Allocate(d.File.File, d.space.Length, d.space.Length+bytes); err != nil {
		return err
	}
	return d.measure()
}

// Shrink returns up to so many bytes of the tail to the file system, and says how many that were.
func (d *DB) Shrink(bytes int64) (released int64, err error) {
	released = min(bytes, d.space.Tail())
	if released <= 0 || d.File.Truncate(d.space.Length-released) != nil {
		return 0, nil
	}
	return released, d.measure()
}

// FillTail allocates the tail of a file that was copied without its unwritten blocks. If the disk
// is too full for that, the tail ends at the first block that is missing.
func (d *DB) FillTail() error {
	const step = 1 << 20
	for at := d.space.End; at < d.space.Length && d.space.OnDisk < d.space.Length; at += step {
		err := fsys.Allocate(d.File.File, at, min(at+step, d.space.Length))
		if errors.Is(err, fsys.ErrDiskFull) {
			_, err = d.Shrink(d.space.Length - at)
			return err
		}
		if err != nil {
			return err
		}
	}
	return d.measure()
}

// scanPages is how many pages Punch examines between two looks at the clock, and so the longest hole.
const scanPages = 64

// Punch returns the blocks of free pages to the file system, in holes of at least shortest bytes. It
// works from an offset towards the start of the file until a deadline, and returns the offset at
// which to continue. That is zero when it has seen all pages.
//
// No read transaction may be left that began before the last Update. The content of a free page is
// then never read again. The error is fsys.ErrNoHoles, or says nothing about the pages in use.
func (d *DB) Punch(end, shortest int64, until time.Time) (next int64, err error) {
	tx, err := d.begin(true) // only a write transaction may read the list of free pages
	if err != nil {
		return end, err
	}
	for end > 0 && err == nil {
		start := max(0, end-scanPages*layout.PageSize)
		for at := start; at < end && err == nil; {
			// Looking at a page in a hole would fill the hole on a RAM disk.
			from, to := fsys.NextData(d.File.File, at, end)
			if from = (from + layout.PageSize - 1) / layout.PageSize * layout.PageSize; from < to {
				_ = unix.Fadvise(int(d.File.Fd()), from, to-from, unix.FADV_WILLNEED) // only saves time
				err = fsys.Guard(func() error { return d.punchFree(tx, from, to, shortest) })
			}
			at = to
		}
		if end = start; time.Now().After(until) {
			break
		}
	}
	d.End(tx)
	return end, errors.Join(err, d.measure())
}

// punchFree punches the runs of free pages between two offsets. A run at either end may continue
// beyond it, so it need not have the shortest length.
func (d *DB) punchFree(tx *bolt.Tx, from, to, shortest int64) error {
	start := from
	for at := from; at <= to; at += layout.PageSize {
		last := at+layout.PageSize > to
		if !last {
			info, err := tx.Page(int(at / layout.PageSize))
			if err != nil {
				return err
			}
			if info != nil && info.Type == "free" && at >= 2*layout.PageSize {
				continue
			}
		}
		if at > start && (at-start >= shortest || start == from || last) {
			if err := fsys.Punch(d.File.File, start, at); err != nil {
				return err
			}
		}
		start = at + layout.PageSize
	}
	return nil
}
