package wal

import (
	"archive/zip"
	"bytes"
	"errors"
	"flag"
	"os"
	"path"
	"slices"
	"testing"

	"holdfast/protocol"
)

var keepPacks = flag.Bool("keep-packs", false, "write the stores of TestKeptStoresWithPacksOpen to testdata; never replace those of a release")

// Each store has a plain pack with a dropped entry, and a compressed pack with a hole.
func TestKeptStoresWithPacksOpen(t *testing.T) {
	withAndWithoutKey(t, flipOptions, func(t *testing.T, opt Options) {
		name := "testdata/packs-1-" + path.Base(t.Name()) + ".zip"
		entries := compressible(append(batches(2, 3, 1, 1500), batches(5, 2, 2, 6000)...))
		if *keepPacks {
			keepPackedStore(t, name, opt, entries)
		}
		archive, err := zip.OpenReader(name)
		must(t, err)
		defer archive.Close()
		folder := t.TempDir()
		must(t, os.CopyFS(folder, archive))
		s, holes := openStoreIn(t, openDir(t, folder, opt)), []Hole{{6, 0, 100}}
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
	var content bytes.Buffer
	w := zip.NewWriter(&content)
	must(t, errors.Join(s.Close(), w.AddFS(os.DirFS(d.path)), w.Close()))
	must(t, os.WriteFile(name, content.Bytes(), 0o644))
}
