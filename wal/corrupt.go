package wal

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/layout"
)

// plainSuffix ends the name of a file with corrupt bytes of a store without a key. The files of an
// encrypted store end with the ID of its key.
const plainSuffix = "plain"

// KeepCorrupt copies the stored bytes of an entry with a hole to a file in the directory "corrupt",
// durably, so that they outlast the entry. The entries of a pack share one file, which ends with the
// pack's record. A second call changes nothing, and only an operator deletes the files.
//
// Any goroutine may call it. ErrNotPresent: the entry was dropped. ErrDiskFull: try again later.
func (s *Store) KeepCorrupt(index uint64) (path string, err error) {
	if err := s.checkPages(); err != nil {
		return "", err
	}
	var content []byte
	kept := false
	err = s.View(func(r *Reader) error {
		e, err := r.locate(index)
		if err != nil {
			return err
		}
		name := fmt.Sprintf("entry-%d", index)
		if e.pack != nil {
			name = fmt.Sprintf("entries-%d-%d", e.pack.First(), e.pack.Last())
		}
		name = fmt.Sprintf("%s-%s.%s", strings.TrimSuffix(filepath.Base(s.path), directory.IndexSuffix), name, cmp.Or(s.KeyID(), plainSuffix))
		path = filepath.Join(filepath.Dir(s.path), directory.CorruptName, name)
		_, missing := os.Lstat(path)
		if kept = missing == nil; !kept {
			content, err = r.raw(&e)
		}
		return err
	})
	if err == nil && !kept {
		err = s.writeCorrupt(path, content)
	}
	return path, err
}

// writeCorrupt takes the space from the store's reserve if it must.
func (s *Store) writeCorrupt(path string, content []byte) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if err := s.usable(); err != nil {
		return err
	}
	write := func() error {
		if err := s.opt.disk.MakeDir(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		return s.opt.disk.Replace(path, content)
	}
	err := write()
	if need := int64(len(content)) + diskMargin; errors.Is(err, ErrDiskFull) && s.space.room() >= need+2*keptFree {
		if lent, _ := s.space.lend(layout.RoundUp(need)); lent { // otherwise the first error stands
			err = write()
		}
	}
	if lack := asResourceError(err); lack != nil {
		return lack
	}
	return err
}

// raw returns the stored bytes of an entry, or of its pack, without a check.
func (r *Reader) raw(e *storedEntry) (raw []byte, err error) {
	switch {
	case e.pack != nil:
		for _, section := range e.pack.Sections {
			raw = r.source.AppendRaw(raw, section.Extents)
		}
		_, record := e.pack.Record()
		return append(raw, record...), nil
	case e.whole != nil:
		return r.source.AppendRaw(nil, e.whole.Extents), nil
	}
	for piece := range e.pieces {
		if err := r.find(e.Index, piece); err != nil {
			return nil, err
		}
		raw = append(raw, r.value...)
	}
	return raw, nil
}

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
