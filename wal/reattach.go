package wal

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
)

// A file that loses its name while it is open, because somebody empties the folder
// of a running node, goes on as if nothing had happened, and is gone when the process
// ends. What is written to it is on no stable storage. But the process still has all
// of it: the store is closed, its file is written once more under its name, and the
// store is opened again, as after a restart.

// copyStep bytes of a copy are synced at once, and then reported to Options.Opening:
// whoever waits for a sign of life waits for the disk too.
const copyStep = 8 << 20

// Attached returns ErrRemoved if a file of the store is not where it belongs any more:
// it was removed, moved away, or replaced.
func (s *Store) Attached() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed || s.damage.Load() != nil {
		return nil
	}
	if !s.db.File.InPlace() || !s.file.InPlace() {
		return fmt.Errorf("store %s: %w", s.path, ErrRemoved)
	}
	return nil
}

// keepRemoved holds on to both files for Reattach if one has lost its name. The removal may still
// be running, and take the other one later.
func (s *Store) keepRemoved() {
	if s.damage.Load() != nil || s.db.File.InPlace() && s.file.InPlace() {
		return
	}
	for _, h := range []*fsys.Handle{s.db.File, s.file.Handle} {
		if file, err := h.Dup(); err == nil {
			s.removed = append(s.removed, file)
		}
	}
}

// Reattach writes the missing files of the store that was open last, and is closed, once more
// under their names, with what else the folder needs.
// The caller must call Open next. Whatever is there is left as it is: ErrLocked if
// another process took the folder meanwhile, ErrForeign if it is somebody else's now, and
// an error if another file has the name. ErrDiskFull: the file that was removed
// keeps its room until the process ends.
func (d *Dir) Reattach() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.unused(); err != nil {
		return err
	}
	if d.store == nil || d.store.removed == nil || !d.pointer.Current {
		return fmt.Errorf("restore the store file of %s: the file is still in place, or is no longer open", d.path)
	}
	d.removed = removedFiles{files: d.store.removed, written: map[string]os.FileInfo{}}
	d.store.removed = nil
	for _, file := range d.removed.files {
		d.removed.written[file.Name()], _ = file.Stat()
	}
	err := d.restoreRemoved()
	if err != nil {
		d.removed.close()
	}
	return err
}

// removedFiles are the files of a removed store. They stay open from Reattach until their copies are open.
type removedFiles struct {
	files   []*os.File
	written map[string]os.FileInfo // the file that may stay under each name
}

// checkNames returns an error if the path of a file no longer exists.
func (r *removedFiles) checkNames() error {
	for _, file := range r.files {
		if _, err := os.Lstat(file.Name()); err != nil {
			return err
		}
	}
	return nil
}

func (r *removedFiles) close() {
	for _, file := range r.files {
		file.Close()
	}
	*r = removedFiles{}
}

// openRestoring is openFiles, but restores the removed files again if the removal has also taken their copies.
// This is safe because openFiles does not write: a store that was open before needs no migration.
func (d *Dir) openRestoring() (*Store, error) {
	defer d.removed.close()
	s, err := d.openFiles()
	for again := 0; again < mostRemovals && err != nil && errors.Is(d.removed.checkNames(), os.ErrNotExist); again++ {
		if err = d.restoreRemoved(); err != nil {
			return nil, err
		}
		s, err = d.openFiles()
	}
	return s, err
}

// restoreRemoved writes the removed files that are missing.
func (d *Dir) restoreRemoved() error {
	err := d.reattach()
	// Somebody's removal of the folder may go on meanwhile, and take what was just written.
	for again := 0; again < mostRemovals && errors.Is(err, os.ErrNotExist); again++ {
		d.uncertain = nil // a name that was not durable is gone
		err = d.reattach()
	}
	if err != nil {
		return fmt.Errorf("restore the store file of %s: %w", d.path, err)
	}
	return nil
}

// mostRemovals is how often a store is begun anew because what it consists of was removed
// while it was written.
const mostRemovals = 10

// reattach is one attempt.
func (d *Dir) reattach() error {
	files, written := d.removed.files, d.removed.written
	found, err := d.inspect()
	if err != nil {
		return err
	}
	if found.pointer != nil && !bytes.Equal(directory.EncodePointer(found.pointer), directory.EncodePointer(&d.pointer)) {
		return fmt.Errorf("the file %s is not the file that this process wrote; inspect it, and restart the node", directory.PointerName)
	}
	if err := d.relock(); err != nil {
		return err
	}
	var missing []*os.File
	for _, file := range files {
		switch there, err := os.Lstat(file.Name()); {
		case errors.Is(err, os.ErrNotExist):
			missing = append(missing, file)
		case err != nil || !os.SameFile(there, written[file.Name()]):
			return errors.Join(err, fmt.Errorf("another file has the name %s; inspect it, and restart the node", file.Name()))
		}
	}
	// Until the file is there, the pointer names a store that is missing, which is what
	// a crash would make true.
	if err := d.setPointer(d.pointer); err != nil {
		return err
	}
	for _, file := range missing {
		temporary := file.Name() + fsys.TemporarySuffix
		if err := d.opt.disk.Step("write", temporary, func() error { return d.writeAgain(temporary, file) }); err != nil {
			return errors.Join(err, d.opt.disk.Remove(temporary))
		}
		written[file.Name()], _ = os.Lstat(temporary)
		if err := d.opt.disk.Rename(temporary, file.Name()); err != nil {
			return err
		}
	}
	return d.removed.checkNames()
}

// relock takes the lock of the folder that is there now, unless it is the one held. An
// open store goes on to write its marks to the descriptor that it knows, which is that of
// the new file from then on.
func (d *Dir) relock() error {
	held := d.lock
	if there, err := fsys.Names(filepath.Join(d.path, directory.LockName), held); there && err == nil {
		return nil
	}
	if err := d.takeLock(); err != nil {
		return err
	}
	fresh := d.lock
	d.lock = held
	// Another lock and another pointer belong to another store, as on a disk that was mounted late. This store's sync mark
	// would make that one look corrupt.
	if pointer, err := os.Lstat(d.pointerPath()); err == nil && !os.SameFile(pointer, d.written) {
		return errors.Join(errors.New("another store has appeared in the directory; restart the node to use it"), fresh.Close())
	}
	directory.SyncMark{Lock: held}.CopyTo(fresh)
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
	if there, err := fsys.Names(filepath.Join(d.path, directory.LockName), d.lock); !there && err == nil {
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
	to, err := fsys.Create(path)
	if err != nil {
		return err
	}
	size := info.Size()
	err = to.Truncate(size)
	unsynced := int64(0)
	for at := int64(0); err == nil && at < size; {
		from, end := fsys.NextData(file, at, size)
		end = min(end, from+copyStep)
		var n int64
		n, err = io.Copy(io.NewOffsetWriter(to, from), io.NewSectionReader(file, from, end-from))
		if err == nil && n < end-from {
			err = io.ErrUnexpectedEOF
		}
		at = end
		if unsynced += n; err != nil || unsynced < copyStep && at < size {
			continue
		}
		unsynced = 0
		err = d.opt.disk.Step("sync", path, to.Sync)
		if d.opt.Opening != nil {
			d.opt.Opening(at, size)
		}
	}
	return errors.Join(err, to.Close())
}
