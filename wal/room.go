package wal

import (
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"
)

// bbolt meets a full disk in the middle of a commit. To know before, the file is
// kept longer than what is used, with the blocks allocated: growing it is the
// only step that asks the disk for room, and it is done before a transaction
// changes anything.
const (
	smallestGrowth = 1 << 20
	largestGrowth  = 16 << 20
	// overhead is what any commit may add beside its content: the pages on the
	// way from the changed ones up to the root.
	overhead = 32 * pageSize
)

// The file also keeps blocks in reserve for what makes room: deletes, purges and
// acknowledgements are entries of the log before they free anything, and
// another program may take the rest of the disk at any moment. The reserve
// follows the size of what is stored, so that a small store stays small.
const (
	smallestReserve = 4 << 20
	largestReserve  = 16 << 20
)

// kept is how many bytes are kept in reserve beside so many that are stored.
func kept(stored int64) int64 {
	return min(max(stored/2, smallestReserve), largestReserve)
}

// reserve makes sure that a commit that takes need, beside used bytes, will find room,
// or says ErrDiskFull. need may be wrong: what happens then is slower (bbolt grows the
// file, or the commit is undone and the file opened again), but not unsafe. It also
// renews what is kept in reserve, as far as the disk lets it.
//
// bbolt takes free pages first, also those in holes. It takes from the end of the file what
// is left when there are none, and runs for which none lie side by side: so the file ends
// behind the larger of the two.
func (d *database) reserve(used int64, need outlay) error {
	e, err := d.extent()
	if err != nil {
		return err
	}
	if e.size < used {
		return fmt.Errorf("the file is too short: %d bytes of %d", e.size, used)
	}
	free, pending := d.freePages()
	// Those that the last commit freed may still be read, and a run may be forgotten.
	behind := max(need.bytes-free, need.runs, min(need.bytes, overhead))
	free += pending
	blocks := free - e.hollow + e.size - used
	least, lacking := used+behind, need.bytes+kept(used-free)-blocks
	if least <= e.size && lacking <= 0 {
		return nil
	}
	disk := d.disk(e)
	if e.hollow > 0 && need.bytes > blocks+disk {
		return fmt.Errorf("%w: cannot allocate the free pages of the file, of which %d bytes are in holes", ErrDiskFull, e.hollow)
	}
	if least <= e.size && disk < lacking {
		return nil
	}
	err = d.lengthen(e.size, least, max(least, e.size+lacking)+min(max(used/64, smallestGrowth), largestGrowth))
	if errors.Is(err, ErrDiskFull) && free-e.hollow+min(e.hollow, disk) >= need.bytes {
		return nil
	}
	return err
}

// lengthen makes the file as long as it should be, or at least as long as it has to be.
func (d *database) lengthen(size, least, target int64) (err error) {
	for _, target := range [...]int64{target, least} {
		if target = min(target, d.longest()); target < least {
			err = fmt.Errorf("%w: the size limit of %d bytes is reached", ErrDiskFull, d.opt.MaxBytes)
			break
		}
		if target <= size {
			return nil
		}
		if err = asDiskFull(d.grow(size, target)); !errors.Is(err, ErrDiskFull) {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("grow %s: %w", d.path, err)
	}
	return nil
}

// grow makes the file longer, with blocks behind every byte where the file
// system can do that.
func (d *database) grow(size, target int64) error {
	fd := int(d.file.Fd())
	err := ignoringInterrupts(func() error { return syscall.Fallocate(fd, 0, size, target-size) })
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		err = d.file.Truncate(target)
	}
	if err != nil {
		// Give back what was allocated before the disk was full.
		return errors.Join(err, d.file.Truncate(size))
	}
	return d.file.Sync()
}

func ignoringInterrupts(call func() error) error {
	for {
		if err := call(); !errors.Is(err, syscall.EINTR) {
			return err
		}
	}
}

// extent says how large the file is, in bytes.
type extent struct {
	size   int64 // its length
	taken  int64 // what it takes on the disk
	hollow int64 // of the free pages, those that are in holes (trim.go)
}

func (d *database) extent() (e extent, err error) {
	info, err := d.file.Stat()
	if err != nil {
		return e, err
	}
	e.size, e.taken = info.Size(), onDisk(info)
	e.hollow = max(0, min(d.punched.Load(), e.size-e.taken-d.saved, d.free()))
	return e, nil
}

// room is about how many bytes can still be written.
func (d *database) room() int64 {
	e, err := d.extent()
	if err != nil {
		return 0
	}
	return max(0, d.free()-e.hollow+max(0, e.size-d.used.Load())+d.disk(e)-d.held.Load())
}

// unknownRoom is taken for what is left of a file system that does not say how large it
// is: ramfs, and tmpfs without a limit. Growing the file finds out where it is full.
const unknownRoom = 1 << 50

// disk is how much more the file can take, in holes and behind its end.
func (d *database) disk(e extent) int64 {
	return min(available(d.file), max(0, d.longest()-(e.size-e.hollow)))
}

// longest is how long the file may become. What takes nothing on the disk does not count for a
// size limit, but for the address space of this process.
func (d *database) longest() int64 {
	switch {
	case d.opt.MaxBytes == 0:
		return math.MaxInt64
	case d.bolt.MaxSize > 0:
		return d.opt.MaxBytes
	}
	return d.opt.MaxBytes + max(0, d.saved)
}

// available is how much room is left where a file is.
func available(file *os.File) int64 {
	var fs syscall.Statfs_t
	if ignoringInterrupts(func() error { return syscall.Fstatfs(int(file.Fd()), &fs) }) == nil && fs.Blocks > 0 {
		return int64(fs.Bavail) * fs.Bsize
	}
	return unknownRoom
}

// free is the size of the pages that a commit can use again. Those that the last
// one freed are among them: only a reader that began before keeps them.
func (d *database) free() int64 {
	free, pending := d.freePages()
	return free + pending
}

// freePages is the size of the pages that are free whoever reads, and of those that
// readers may keep.
func (d *database) freePages() (free, pending int64) {
	stats := d.bolt.Stats()
	return int64(stats.FreePageN) * pageSize, int64(stats.PendingPageN) * pageSize
}

// close gives the file up. After a panic that left locks behind, the memory map
// stays until the process ends; only the file is closed.
func (d *database) close() error {
	if tx := d.open; tx != nil {
		d.let()
		d.end(tx)
	}
	if d.stuck.Load() {
		return d.file.Close()
	}
	return guard(d.bolt.Close)
}
