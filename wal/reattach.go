package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// A file that loses its name while it is open, because somebody empties the folder
// of a running node, goes on as if nothing had happened, and is gone when the process
// ends. What is written to it is on no stable storage. But the process still has all
// of it: the store is closed, its file is written once more under its name, and the
// store is opened again, as after a restart.

// copyStep bytes of a copy are synced at once, and then reported to Options.Opening:
// whoever waits for a sign of life waits for the disk too.
const copyStep = 8 << 20

// named reports whether the open file still has a name somewhere. Where the file
// system did not count one when the store was opened, it says nothing.
func (d *database) named() bool {
	if !d.counted {
		return true
	}
	var st syscall.Stat_t
	return syscall.Fstat(int(d.file.Fd()), &st) != nil || st.Nlink > 0
}

// locate finds out what the file system tells about names, while the file has its own.
func (d *database) locate() {
	var st syscall.Stat_t
	d.counted = syscall.Fstat(int(d.file.Fd()), &st) == nil && st.Nlink > 0
	there, err := names(d.path, d.file)
	d.located = there && err == nil
}

// inPlace reports whether the file's path names it, or cannot be asked.
func (d *database) inPlace() bool {
	if !d.located {
		return true
	}
	there, err := names(d.path, d.file)
	return there || err != nil
}

// names reports whether a path names an open file. An error: nobody can tell.
func names(path string, file *os.File) (bool, error) {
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

// Attached returns ErrRemoved if the store's file is not where it belongs any more:
// it was removed, moved away, or replaced.
func (s *Store) Attached() error {
	if !s.mu.TryRLock() { // the file is being opened again
		return nil
	}
	defer s.mu.RUnlock()
	if s.closed || s.damage.Load() != nil {
		return nil
	}
	if !s.db.inPlace() {
		return fmt.Errorf("store %s: %w", s.path, ErrRemoved)
	}
	return nil
}

// keepRemoved holds on to a file that has no name, or another one, for Reattach.
func (s *Store) keepRemoved() {
	if s.damage.Load() != nil || s.db.inPlace() {
		return
	}
	if fd, err := syscall.Dup(int(s.db.file.Fd())); err == nil {
		syscall.CloseOnExec(fd)
		s.removed = os.NewFile(uintptr(fd), s.path)
	}
}

// Reattach writes the file of the store that was open last, and is closed, once more
// under its name, because it was not there any more, with what else the folder needs.
// The next Open opens it. Whatever is there is left as it is: ErrLocked if
// another process took the folder meanwhile, ErrForeign if it is somebody else's now, and
// an error if another file has the name. ErrDiskFull: the file that was removed
// keeps its room until the process ends.
func (d *Dir) Reattach() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.unused(); err != nil {
		return err
	}
	if d.store == nil || d.store.removed == nil || !d.pointer.current {
		return fmt.Errorf("restore the store file of %s: the file is still in place, or is no longer open", d.path)
	}
	file := d.store.removed
	d.store.removed = nil
	defer file.Close()
	err := d.reattach(file)
	// Somebody's removal of the folder may go on meanwhile, and take what was just written.
	for again := 0; again < mostRemovals && errors.Is(err, os.ErrNotExist); again++ {
		d.uncertain = nil // a name that was not durable is gone
		err = d.reattach(file)
	}
	if err != nil {
		return fmt.Errorf("restore the store file of %s: %w", d.path, err)
	}
	return nil
}

// mostRemovals is how often a store is begun anew because what it consists of was removed
// while it was written.
const mostRemovals = 10

func (d *Dir) reattach(file *os.File) error {
	found, err := d.inspect()
	if err != nil {
		return err
	}
	if found.pointer != nil && !bytes.Equal(encodePointer(found.pointer), encodePointer(&d.pointer)) {
		return fmt.Errorf("the file %s is not the file that this process wrote; inspect it, and restart the node", pointerName)
	}
	if err := d.relock(); err != nil {
		return err
	}
	path := d.storePath(d.pointer.serial)
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		return errors.Join(err, fmt.Errorf("another file has the name %s; inspect it, and restart the node", path))
	}
	// Until the file is there, the pointer names a store that is missing, which is what
	// a crash would make true.
	if err := d.setPointer(d.pointer); err != nil {
		return err
	}
	temporary := path + temporarySuffix
	if err := d.opt.disk.step("write", temporary, func() error { return d.writeAgain(temporary, file) }); err != nil {
		return errors.Join(err, d.opt.disk.remove(temporary))
	}
	return d.opt.disk.rename(temporary, path)
}

// relock takes the lock of the folder that is there now, unless it is the one held. An
// open store goes on to write its marks to the descriptor that it knows, which is that of
// the new file from then on.
func (d *Dir) relock() error {
	held := d.lock
	if there, err := names(filepath.Join(d.path, lockName), held); there && err == nil {
		return nil
	}
	if err := d.takeLock(); err != nil {
		return err
	}
	fresh := d.lock
	d.lock = held
	var mark [markLength]byte
	if _, err := held.ReadAt(mark[:], markOffset); err == nil {
		_, _ = fresh.WriteAt(mark[:], markOffset) // see journalMark.set
	}
	err := syscall.Dup3(int(fresh.Fd()), int(held.Fd()), syscall.O_CLOEXEC)
	return errors.Join(err, fresh.Close())
}

// Attached reports whether the files lock and current are those of this process, or
// nobody can tell. It does not wait for whoever writes them.
func (d *Dir) Attached() bool {
	if !d.mu.TryLock() {
		return true
	}
	defer d.mu.Unlock()
	if d.lock == nil || d.uncertain != nil || !d.located {
		return true
	}
	if there, err := names(filepath.Join(d.path, lockName), d.lock); !there && err == nil {
		return false
	}
	there, err := os.Lstat(d.pointerPath())
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return d.written != nil && os.SameFile(there, d.written) && there.ModTime().Equal(d.written.ModTime())
}

// Mend makes the folder Attached again: without lock another process could take it,
// and without current the next one would not trust the store. The store may be open.
// ErrLocked: another process has the new lock.
func (d *Dir) Mend() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lock == nil || d.uncertain != nil {
		return nil
	}
	err := d.relock()
	if err == nil {
		err = d.setPointer(d.pointer)
	}
	if err != nil {
		return fmt.Errorf("repair store directory %s: %w", d.path, err)
	}
	return nil
}

// writeAgain copies an open file to a path, durably, and with its holes.
func (d *Dir) writeAgain(path string, file *os.File) error {
	info, err := file.Stat()
	if err != nil {
		return err
	}
	to, err := newFile(path)
	if err != nil {
		return err
	}
	size := info.Size()
	err = to.Truncate(size)
	unsynced := int64(0)
	for at := int64(0); err == nil && at < size; {
		part := nextData(file, at, size)
		part.to = min(part.to, part.from+copyStep)
		var n int64
		n, err = io.Copy(io.NewOffsetWriter(to, part.from), io.NewSectionReader(file, part.from, part.to-part.from))
		if err == nil && n < part.to-part.from {
			err = io.ErrUnexpectedEOF
		}
		at = part.to
		if unsynced += n; err != nil || unsynced < copyStep && at < size {
			continue
		}
		unsynced = 0
		err = d.opt.disk.step("sync", path, to.Sync)
		if d.opt.Opening != nil {
			d.opt.Opening(at, size)
		}
	}
	return errors.Join(err, to.Close())
}
