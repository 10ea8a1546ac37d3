package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/snapshot"
)

// ErrHasStore means that a directory already holds a store, which Restore never replaces.
var ErrHasStore = errors.New("already holds a store")

// Chunks returns the chunks of an Export, one with each call, and then io.EOF. A chunk is valid
// until the next call.
type Chunks func() ([]byte, error)

// CheckSnapshot reads all chunks, and makes every check that Restore makes of them.
func CheckSnapshot(next Chunks) error {
	var intake snapshot.Intake
	if err := eachChunk(next, func(chunk []byte) error { return intake.Chunk(chunk, noSink{}) }); err != nil {
		return err
	}
	if !intake.Done() {
		return errors.New("the end of the snapshot is missing")
	}
	return nil
}

type noSink struct{}

func (noSink) Mark(_, _ []byte) error  { return nil }
func (noSink) Pair(_, _ []byte) error  { return nil }
func (noSink) Form(layout.Form)        {}
func (noSink) Piece(_, _ []byte) error { return nil }

func eachChunk(next Chunks, take func([]byte) error) error {
	for {
		chunk, err := next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = take(chunk)
		}
		if err != nil {
			return err
		}
	}
}

// CheckRestore returns the error with which Restore would refuse a directory for a snapshot whose
// Export.Progress has that total: ErrHasStore, ErrForeign or ErrDiskFull. It changes nothing.
func CheckRestore(path string, owner Owner, opt Options, bytes int64) error {
	names, err := namesIn(path)
	if err != nil {
		return forbidden(err)
	}
	if len(directory.Serials(names)) > 0 {
		return hasStore(path)
	}
	found, err := (&Dir{path: path, owner: owner}).inspect()
	if err != nil {
		return fmt.Errorf("store directory %s: %w", path, forbidden(err))
	}
	if found.pointer != nil && found.pointer.Current { // a running node writes a removed file again
		return hasStore(path)
	}
	need := restoredBytes(bytes)
	if opt.MaxBytes > 0 && opt.MaxBytes < need {
		return fmt.Errorf("the store needs about %d MiB, and store_limit_mb allows %d: %w; raise the limit", mebibytes(need), opt.MaxBytes>>20, ErrDiskFull)
	}
	existing, _ := splitMissing(path)
	f, err := os.Open(existing)
	if err != nil {
		return nil // the writes will tell
	}
	defer f.Close()
	if free := fsys.Available(f); free < need {
		return fmt.Errorf("%s: %w: the store needs about %d MiB, and %d MiB are free", existing, ErrDiskFull, mebibytes(need), free>>20)
	}
	return nil
}

// restoredBytes estimates the space in which a node can start on a snapshot of so many bytes: the
// data, the unused ends of pages and blocks, and the reserve.
func restoredBytes(bytes int64) int64 {
	return bytes + bytes/8 + min(max(bytes/2, smallestReserve), largestReserve) + defaultJournalBytes
}

func mebibytes(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

func hasStore(path string) error {
	return fmt.Errorf("%s %w, and a restore never overwrites one; stop its node and move the directory away, or configure another `store`", path, ErrHasStore)
}

// namesIn lists a directory, which may be missing.
func namesIn(path string) (names []string, err error) {
	listed, err := os.ReadDir(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range listed {
		names = append(names, entry.Name())
	}
	return names, err
}

// splitMissing returns the longest part of a path that exists, and the missing directories below
// it, the deepest first.
func splitMissing(path string) (existing string, missing []string) {
	for path = filepath.Clean(path); path != filepath.Dir(path); path = filepath.Dir(path) {
		if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
			break
		}
		missing = append(missing, path)
	}
	return path, missing
}

// Restore makes a snapshot the store of a directory that has none. All entries of the snapshot must
// be released. The log gets one more entry, a protocol.RestoredFounding, so the store belongs to no
// running cluster. Bytes is as for CheckRestore, or zero if it is not known.
//
// After an error the directory is as it was, or missing again. A crash leaves the whole store or none.
func Restore(path string, owner Owner, opt Options, bytes int64, next Chunks) error {
	return Continuation{}.Restore(path, owner, opt, bytes, next)
}

// Restore is the function Restore for a snapshot whose log continues.
func (c Continuation) Restore(path string, owner Owner, opt Options, bytes int64, next Chunks) error {
	if err := CheckRestore(path, owner, opt, bytes); err != nil {
		return err
	}
	_, missing := splitMissing(path)
	before, err := namesIn(path)
	if err != nil {
		return err
	}
	d, err := OpenDir(path, owner, opt)
	if errors.Is(err, ErrLocked) { // the files are those of a node that has just started
		return err
	}
	if err != nil {
		return errors.Join(forbidden(err), removeAdded(path, before, missing))
	}
	if d.pointer.Current { // a node ran since the check
		return errors.Join(hasStore(path), d.Close())
	}
	err = d.restore(next, c)
	if errors.Is(err, ErrDiskFull) && bytes > 0 {
		err = fmt.Errorf("%w; the store needs at least %d MiB", err, mebibytes(restoredBytes(bytes)))
	}
	if err != nil {
		err = errors.Join(err, removeAdded(path, before, missing)) // while the lock is held
	}
	return errors.Join(err, d.Close())
}

// removeAdded removes the files that a failed restore has added to a directory, and the directories
// that it has created.
func removeAdded(path string, before, created []string) error {
	names, err := namesIn(path)
	for _, name := range names {
		_, isStore := directory.Serial(directory.IndexPath(name))
		ours := isStore || directory.IndexPath(name) == directory.StageName ||
			slices.Contains([]string{directory.LockName, directory.PointerName, directory.PointerName + fsys.TemporarySuffix}, name)
		if ours && !slices.Contains(before, name) {
			err = cmp.Or(err, fsys.Ops{}.Remove(filepath.Join(path, name)))
		}
	}
	for _, dir := range created {
		err = cmp.Or(err, fsys.Ops{}.Remove(dir))
	}
	return err
}

func (d *Dir) restore(next Chunks, c Continuation) error {
	stage, err := d.NewStage()
	if err != nil {
		return err
	}
	err = stage.Fill(next, c)
	if err == nil {
		err = stage.appendRestoredFounding(c)
	}
	if err == nil {
		_, err = stage.Finish()
	}
	if err != nil {
		return errors.Join(err, stage.Discard())
	}
	m := &stage.intake.Manifest
	if c.Ended != nil {
		c.Ended(Extent(m.End))
	}
	a := Activation{Identity: protocol.Identity{Lineage: m.Lineage}}
	a.HardState.Term, a.HardState.Release = stage.intake.Marks[len(stage.intake.Marks)-1].Term, m.End.Last
	for a.Identity.Store == 0 {
		a.Identity.Store = protocol.StoreID(d.opt.Random())
	}
	return d.Activate(stage, a)
}
