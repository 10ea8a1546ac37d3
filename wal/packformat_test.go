package wal

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"os"
	"path"
	"path/filepath"
	"slices"
	"testing"

	"holdfast/protocol"
)

var (
	keepPacks  = flag.Bool("keep-packs", false, "write the stores of TestKeptStoresWithPacksOpen to testdata; never replace those of a release")
	keepFrames = flag.Bool("keep-frames", false, "write the stores of TestKeptStoresWithKeptFramesOpen to testdata; never replace those of a release")
)

// Each store has a plain pack with a dropped entry, and a compressed pack with a hole.
func TestKeptStoresWithPacksOpen(t *testing.T) {
	withAndWithoutKey(t, flipOptions, func(t *testing.T, opt Options) {
		name := "testdata/packs-1-" + path.Base(t.Name()) + ".zip"
		entries := compressible(append(batches(2, 3, 1, 1500), batches(5, 2, 2, 6000)...))
		if *keepPacks {
			keepPackedStore(t, name, opt, entries)
		}
		s, holes := openZippedStore(t, name, opt), []Hole{{6, 0, 100}}
		if _, err := s.EntryBytes(2); !errors.Is(err, ErrNotPresent) || s.Saved() == 0 || !slices.Equal(s.Holes(), holes) {
			t.Errorf("%d bytes are saved, the holes are %v, and the dropped entry gives %v", s.Saved(), s.Holes(), err)
		}
		expectAllBut(t, s, entries[1:], holes)
	})
}

func keepPackedStore(t *testing.T, name string, opt Options, entries []protocol.Entry) {
	d, s := coldStore(t, opt, entries)
	must(t, packAll(s, func(data []byte) bool { return len(data) == 6000 }))
	rot(t, s, 6, 0)
	must(t, s.Repair([]Part{{5, 0, entries[3].Data}, {6, 100, entries[4].Data[100:]}}))
	commit(t, s, checkpointAt(s.Last(), []uint64{2}))
	must(t, s.Close())
	zipStore(t, name, d.path)
}

// The process of each store was killed. Its entries lie in kept frames, except for the last ones, which await a fold.
func TestKeptStoresWithKeptFramesOpen(t *testing.T) {
	const first, folded, count, size = 16, 40, 45, 2500
	withAndWithoutKey(t, small, func(t *testing.T, opt Options) {
		name := "testdata/frames-1-" + path.Base(t.Name()) + ".zip"
		if *keepFrames {
			o := newOverlapStore(t, opt)
			must(t, foldNow(o.Store))
			o.KeepFrames(1)
			o.appendAndFold(count, size)
			zipStore(t, name, filepath.Dir(o.Path()))
		}
		s := openZippedStore(t, name, opt)
		if kept := keptEntries(t, s, first); kept < folded || s.Last() != first+count-1 {
			t.Errorf("%d entries lie in kept frames, and the last one is %d", kept, s.Last())
		}
		mark, _ := s.Mark(first)
		expectAllBut(t, s, batches(first, count, mark.Term, size), nil)
	})
}

func zipStore(t *testing.T, name, folder string) {
	var content bytes.Buffer
	w := zip.NewWriter(&content)
	must(t, errors.Join(w.AddFS(os.DirFS(folder)), w.Close()))
	must(t, os.WriteFile(name, content.Bytes(), 0o644))
}

func openZippedStore(t *testing.T, name string, opt Options) *Store {
	archive, err := zip.OpenReader(name)
	must(t, err)
	defer archive.Close()
	folder := t.TempDir()
	must(t, os.CopyFS(folder, archive))
	return openStoreIn(t, openDir(t, folder, opt))
}
