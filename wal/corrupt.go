package wal

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/layout"
)

const (
	// plainSuffix ends the name of a file with corrupt bytes of a store without a key. The files of an
	// encrypted store end with the ID of its key.
	plainSuffix = "plain"
	// maxCorruptBytes bounds the directory "corrupt". An empty directory takes the bytes of any one entry.
	maxCorruptBytes = 32 << 20
)

// KeepCorrupt copies the stored bytes in the known holes of an entry to files in the directory "corrupt",
// durably, so that they outlast the entry. It returns the path of the first file. The path is empty if
// there is nothing to keep, because the disk yields only zeros or errors. A second call changes nothing,
// and only an operator deletes the files.
//
// Any goroutine may call it. ErrNotPresent: the entry was dropped. ErrDiskFull: the directory is full,
// or the files would take space that deletes need; try again later.
func (s *Store) KeepCorrupt(index uint64) (path string, err error) {
	return s.keepCorrupt(index, s.holes.of(index))
}

// keepCorrupt is KeepCorrupt for a set of holes.
func (s *Store) keepCorrupt(index uint64, holes []layout.Span) (path string, err error) {
	if err := s.checkPages(); err != nil {
		return "", err
	}
	k := &s.corrupt
	k.mu.Lock()
	defer k.mu.Unlock()
	var missing []corruptFile
	err = s.View(func(r *Reader) error {
		e, err := r.locate(index)
		if err != nil {
			return err
		}
		for _, part := range r.rawParts(&e, holes) {
			file := corruptFile{path: s.corruptPath(part.name)}
			if _, err := os.Lstat(file.path); err != nil {
				file.content, err = k.read(index, part)
				if err != nil {
					return err
				}
				if file.content == nil {
					continue
				}
				missing = append(missing, file)
			}
			path = cmp.Or(path, file.path)
		}
		return nil
	})
	if err == nil && len(missing) > 0 {
		err = s.writeCorrupt(missing)
	}
	if lack := asResourceError(err); lack != nil {
		return "", lack
	}
	return path, err
}

func (s *Store) corruptDir() string {
	return filepath.Join(filepath.Dir(s.path), directory.CorruptName)
}

// corruptPath names a file with corrupt bytes, which are as the store had them:
//
//	STORE-entry-INDEX-pieces-FIRST-LAST.KEY                adjacent pieces of an unpacked entry
//	STORE-entries-FIRST-LAST-section-OFFSET-CHECKSUM.KEY   a section, and then its pack's record with only that section
//
// Nothing reads these files, so their format belongs to no level.
func (s *Store) corruptPath(part string) string {
	store := strings.TrimSuffix(filepath.Base(s.path), directory.IndexSuffix)
	return filepath.Join(s.corruptDir(), fmt.Sprintf("%s-%s.%s", store, part, cmp.Or(s.KeyID(), plainSuffix)))
}

type corruptFile struct {
	path    string
	content []byte
}

// corruptReader reads the content of the files.
type corruptReader struct {
	mu sync.Mutex // is held during a call of keepCorrupt, and comes before Store.writing

	// The part that was last found empty, and the entry that asked for it. The later entries of a section
	// do not read it again, because a disk can take seconds for each error.
	empty      string
	emptyIndex uint64
}

// read returns nil for a part that has only zeros.
func (k *corruptReader) read(index uint64, part rawPart) ([]byte, error) {
	if part.name == k.empty && index > k.emptyIndex {
		return nil, nil
	}
	stored, err := part.read()
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(stored, func(b byte) bool { return b != 0 }) {
		k.empty, k.emptyIndex = part.name, index
		return nil, nil
	}
	return append(stored, part.record...), nil
}

// writeCorrupt adds files to the directory, if they fit into it. The files there may be the only copy
// of some messages, so none is deleted to make space.
func (s *Store) writeCorrupt(files []corruptFile) error {
	used, err := directoryBytes(s.corruptDir())
	if err != nil {
		return err
	}
	need := int64(0)
	for _, file := range files {
		need += layout.RoundUp(int64(len(file.content)))
	}
	if used > 0 && used+need > maxCorruptBytes {
		return &corruptFullError{s.corruptDir()}
	}
	for _, file := range files {
		if err := s.writeCorruptFile(file); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) writeCorruptFile(file corruptFile) error {
	s.lockIndex()
	defer s.writing.Unlock()
	if err := s.usable(); err != nil {
		return err
	}
	const directoryGrowth = layout.BlockBytes
	fits, err := s.space.yield(layout.RoundUp(int64(len(file.content))) + directoryGrowth)
	if err != nil {
		return s.committed(err)
	}
	if !fits {
		return fmt.Errorf("keep corrupt bytes in %s: %w, apart from the reserve for deletes", s.corruptDir(), ErrDiskFull)
	}
	if err := s.opt.disk.MakeDir(s.corruptDir(), 0o700); err != nil {
		return err
	}
	if err := s.opt.disk.Replace(file.path, file.content); err != nil {
		_ = s.opt.disk.Remove(file.path + fsys.TemporarySuffix) // the store still has the bytes
		return err
	}
	return nil
}

// directoryBytes is the size of the files in a directory, in whole blocks. The directory may be missing.
func directoryBytes(path string) (bytes int64, err error) {
	listed, err := os.ReadDir(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	for _, entry := range listed {
		if info, err := entry.Info(); err == nil { // an operator may be moving the files
			bytes += layout.RoundUp(info.Size())
		}
	}
	return bytes, err
}

// corruptFullError is the ErrDiskFull of a directory "corrupt" that has reached its bound.
type corruptFullError struct{ path string }

func (e *corruptFullError) Error() string {
	return fmt.Sprintf("%s has reached its limit of %d MiB of corrupt bytes: move its files to another place, or delete them", e.path, maxCorruptBytes>>20)
}

func (e *corruptFullError) Unwrap() error { return ErrDiskFull }

// corruptWarnings warns if a directory with a key has kept corrupt bytes from the time without one.
func (d *Dir) corruptWarnings() []string {
	folder := filepath.Join(d.path, directory.CorruptName)
	names, _ := namesIn(folder)
	for _, name := range names {
		if d.opt.Keys.Current != nil && strings.HasSuffix(name, plainSuffix) {
			return []string{fmt.Sprintf("the files *.%s in %s hold messages and are not encrypted; move them to a safe place, or delete them", plainSuffix, folder)}
		}
	}
	return nil
}
