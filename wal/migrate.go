package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/legacy"
)

// legacyFile is an open store of the single-file format.
type legacyFile struct {
	*legacy.Store
	data []byte // the memory map
}

// openLegacy checks the store at path if it has the single-file format, and returns nil otherwise.
// The error says what is wrong with such a store.
func openLegacy(path string, mark directory.SyncMark, progress func(done, total int64)) (*legacyFile, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, nil // whoever reads it as a store of today's format says why
	}
	defer file.Close()
	data, err := fsys.Map(path, 4*layout.PageSize)
	if err != nil {
		return nil, nil
	}
	found, err := legacy.Check(file, data, mark, progress)
	if found == nil {
		return nil, syscall.Munmap(data)
	}
	if err == nil {
		err = checkFrames(found.Survey, found.Frames)
	}
	return &legacyFile{found, data}, err
}

func (f *legacyFile) close() { syscall.Munmap(f.data) }

// neededBytes is the free space that a migration asks for: the pages in use, the padding of large
// entries, the frames, and the smallest reserve, with which the new store can start in any case.
func (f *legacyFile) neededBytes() int64 {
	need := f.Walk.UsedBytes() + f.Padding + 2*f.frameBytes() + smallestReserve
	return need + need/32
}

// frameBytes is the size of the entries that only the journal has.
func (f *legacyFile) frameBytes() (bytes int64) {
	for _, frame := range f.Frames {
		bytes += costOf(frame.Entries, true).bytes
	}
	return bytes
}

// migrate converts the current store if it has the single-file format, and reports whether it has.
// It builds a new store beside the old file, which it only reads, and switches by replacing the
// pointer. So a crash leaves the old store or the new one.
func (d *Dir) migrate(progress func(done, total int64)) (migrated bool, err error) {
	path := d.storePath(d.pointer.Serial)
	old, err := openLegacy(path, directory.SyncMark{Lock: d.lock}, d.opt.Opening)
	if old == nil {
		return false, err
	}
	defer old.close()
	corrupt := &Store{path: path}
	if err != nil {
		return false, corrupt.openingFailed(err)
	}
	if theirs := Owner(old.Checkpoint.Owner); theirs != d.owner {
		return false, foreign(path, theirs, d.owner)
	}
	need := old.neededBytes()
	if free := fsys.Available(d.lock); free < need {
		return false, migrationRefused(path, need, fmt.Errorf("%w: %d bytes are free", ErrDiskFull, free))
	}
	// The old store obeyed the size limit, and the new one must hold the same data.
	opt := d.storeOptions()
	opt.MaxBytes, opt.Opening, opt.mark = 0, nil, directory.SyncMark{}
	opt.Keys = Keys{} // Dir.Open encrypts the new store afterwards
	report := newProgress(progress, int64(old.Head.Log.Bytes+old.Head.Pairs.Bytes)+old.frameBytes())
	err = d.rewrite(old.Head.Identity, nil, func(temporary string) error {
		if err := build(temporary, &opt.Options, func(b *builder) error { return old.copyTo(b, corrupt, report) }); err != nil {
			return err
		}
		return old.replayInto(temporary, d.owner, opt)
	})
	switch damage := corrupt.damage.Load(); {
	case damage != nil:
		return false, damage
	case errors.Is(err, ErrDiskFull):
		return false, migrationRefused(path, need, err)
	case err != nil:
		return false, fmt.Errorf("migrate store %s to the format of this release: %w", path, hideDamage(err))
	}
	report.finish()
	return true, nil
}

// hideDamage keeps a failure of new files from passing for corruption of the store that they were to replace.
func hideDamage(err error) error {
	if damage := (*DamageError)(nil); errors.As(err, &damage) {
		return fmt.Errorf("write the new store: %s: %w", damage.What, cmp.Or(damage.Err, io.ErrUnexpectedEOF))
	}
	return err
}

func migrationRefused(path string, need int64, cause error) error {
	return fmt.Errorf("migrate store %s to the format of this release: it needs %d MiB (%d bytes) of free space for a second copy; the store is unchanged, and the release that wrote it can still run on it: %w",
		path, mebibytes(need), need, cause)
}

// copyTo copies everything but the frames. It reports a wrong value to corrupt.
func (f *legacyFile) copyTo(b *builder, corrupt *Store, report *progressReport) error {
	put := map[string]func(key, value []byte) error{layout.MarksBucket: b.Mark, layout.PairsBucket: b.Pair, layout.PiecesBucket: b.Piece}
	var failed error // of the new store
	err := f.Each(f.data, func(bucket string, key, value []byte) error {
		if put := put[bucket]; put != nil {
			failed = put(key, value)
			report.add(len(key) + len(value))
		}
		return failed
	})
	if failed != nil {
		return failed
	}
	if err != nil {
		return corrupt.fail("found on migrating", err)
	}
	return b.finish(f.Head, &f.Checkpoint)
}

// replayInto opens the new store, which checks it, and commits the frames to it.
func (f *legacyFile) replayInto(path string, owner Owner, opt storeOptions) error {
	s, err := openStore(path, owner, opt)
	if err != nil {
		return err
	}
	all := s.unchanged()
	for _, frame := range f.Frames {
		all.Counter, all.HardState, all.Entries = frame.Counter, frame.HardState, layout.Splice(all.Entries, frame.Entries)
	}
	return errors.Join(s.transact(&transaction{frame: all, closing: true}), s.Close())
}
