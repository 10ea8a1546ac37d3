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
		_, _, packing, err := r.describe(index)
		if err != nil {
			return err
		}
		name, read := fmt.Sprintf("entry-%d", index), r.rawEntry
		if packing != layout.Unpacked {
			name, read = fmt.Sprintf("entries-%d-%d", r.packs.First(), r.packs.Last()), r.rawPack
		}
		name = fmt.Sprintf("%s-%s.%s", strings.TrimSuffix(filepath.Base(s.path), directory.IndexSuffix), name, cmp.Or(s.KeyID(), plainSuffix))
		path = filepath.Join(filepath.Dir(s.path), directory.CorruptName, name)
		_, missing := os.Lstat(path)
		if kept = missing == nil; !kept {
			content, err = read(index)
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

// rawEntry returns the stored bytes of the unpacked entry that was described last, without a check.
func (r *Reader) rawEntry(index uint64) (raw []byte, err error) {
	if r.whole != nil {
		return r.source.AppendRaw(nil, r.whole.Extents), nil
	}
	for piece := range layout.Pieces(r.key.Header.Size) {
		if err := r.find(index, piece); err != nil {
			return nil, err
		}
		raw = append(raw, r.value...)
	}
	return raw, nil
}

// rawPack is rawEntry for the pack that was found last.
func (r *Reader) rawPack(uint64) (raw []byte, err error) {
	for _, section := range r.packs.Sections {
		raw = r.source.AppendRaw(raw, section.Extents)
	}
	_, record := r.packs.Record()
	return append(raw, record...), nil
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
