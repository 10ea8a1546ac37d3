package wal

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
)

// waysToRemove a store's file below an open store.
var waysToRemove = map[string]func(folder, file string) error{
	"file removed":         func(_, file string) error { return os.Remove(file) },
	"segment file removed": func(_, file string) error { return os.Remove(directory.SegmentPath(file)) },
	"segment file renamed": func(_, file string) error { return os.Rename(directory.SegmentPath(file), file+".away") },
	"file renamed":         func(_, file string) error { return os.Rename(file, file+".away") },
	"folder removed":       func(folder, _ string) error { return os.RemoveAll(folder) },
	"folder renamed":       func(folder, _ string) error { return os.Rename(folder, folder+".away") },
	"folder emptied": func(folder, _ string) error {
		names, err := filepath.Glob(filepath.Join(folder, "*"))
		for _, name := range names {
			err = errors.Join(err, os.RemoveAll(name))
		}
		return err
	},
}

// What the process has open is written again, with the commit that noticed it, and
// the next process finds it, too.
func TestRemovedFileIsWrittenAgain(t *testing.T) {
	for name, remove := range waysToRemove {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "store")
			d := openDir(t, path, small)
			s := openStoreIn(t, d)
			commit(t, s, founded(), &protocol.Write{Entries: batches(2, 20, 1, 9000)}, checkpointAt(10, []uint64{2, 3}, pair("k", "v")))
			commit(t, s, &protocol.Write{Entries: batches(22, 1, 1, 100)}) // in a frame
			if err := s.Attached(); err != nil {
				t.Fatal(err)
			}
			if err := remove(path, s.Path()); err != nil {
				t.Fatal(err)
			}
			if err := s.Attached(); !errors.Is(err, ErrRemoved) {
				t.Fatalf("noticed %v", err)
			}
			err := s.Commit(&protocol.Write{Entries: batches(23, 1, 1, 100)})
			if strings.HasSuffix(name, "renamed") { // it still has a name, somewhere
				if err != nil {
					t.Fatal(err)
				}
			} else if !errors.Is(err, ErrRemoved) {
				t.Fatalf("commit to a file without a name: %v", err)
			}
			was := s.Meta()
			if err := s.Close(); err != nil {
				t.Fatal(err)
			}
			if err := d.Reattach(); err != nil {
				t.Fatal(err)
			}
			for _, again := range []string{"in this process", "in the next one"} {
				s = openStoreIn(t, d)
				now := s.Meta()
				if now.Boot <= was.Boot || now.Identity != was.Identity || s.Last() != 23 || now.CheckpointIndex != 10 {
					t.Fatalf("%s: %+v, last %d; was %+v", again, now, s.Last(), was)
				}
				for index := uint64(11); index <= 23; index++ {
					want := batches(index, 1, 1, map[bool]int{true: 100, false: 9000}[index > 21])
					if got, err := s.Entries(index, index+1, 1<<20); err != nil || sameEntry(got[0], want[0]) != nil {
						t.Fatalf("%s: entry %d: %v, %v", again, index, err, sameEntry(got[0], want[0]))
					}
				}
				was = now
				d.abandon()
				d = openDir(t, path, small)
			}
		})
	}
}

// A store that is where it belongs is not written again, nor is one that was damaged.
func TestOnlyRemovedFilesAreWrittenAgain(t *testing.T) {
	d, s := newStore(t)
	commit(t, s, founded())
	if err := d.Reattach(); err == nil {
		t.Error("while the store is open")
	}
	s.Close()
	if err := d.Reattach(); err == nil {
		t.Error("although the file is there")
	}
	s = openStoreIn(t, d)
	damage := s.fail("a test", nil)
	os.Remove(s.Path())
	if err := s.Attached(); err != nil {
		t.Errorf("a damaged store (%v) is damaged, and not %v", damage, err)
	}
	s.Close()
	if err := d.Reattach(); err == nil {
		t.Error("although it is damaged")
	}
}

// Whatever somebody put in the place of what was removed is left as it is.
func TestReattachLeavesWhatIsThere(t *testing.T) {
	for name, c := range map[string]struct {
		put  func(t *testing.T, path, file string)
		want error
	}{
		"another file": {put: func(t *testing.T, _, file string) {
			if err := os.WriteFile(file, []byte("something"), 0o600); err != nil {
				t.Fatal(err)
			}
		}},
		"a store of the same member": {put: func(t *testing.T, path, _ string) {
			other := openDir(t, path, small)
			openStoreIn(t, other)
			other.abandon()
		}},
		"a store of another member": {want: ErrForeign, put: func(t *testing.T, path, _ string) {
			other, err := OpenDir(path, Owner{Cluster: "edge-1", Member: "n2"}, small)
			if err != nil {
				t.Fatal(err)
			}
			commit(t, openStoreIn(t, other), founded())
			other.abandon()
		}},
		"another process": {want: ErrLocked, put: func(t *testing.T, path, _ string) {
			other := openDir(t, path, small)
			if err := os.Remove(filepath.Join(path, directory.PointerName)); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(other.abandon)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "store")
			d := openDir(t, path, small)
			s := openStoreIn(t, d)
			commit(t, s, founded())
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
			if err := os.Mkdir(path, 0o700); err != nil {
				t.Fatal(err)
			}
			c.put(t, path, s.Path())
			before := folderContent(t, path)
			s.Close()
			err := d.Reattach()
			if err == nil || c.want != nil && !errors.Is(err, c.want) {
				t.Errorf("written again: %v", err)
			}
			after := folderContent(t, path)
			for file, content := range before {
				if filepath.Base(file) != directory.LockName && after[file] != content {
					t.Errorf("%s was changed", file)
				}
			}
		})
	}
}

// folderContent is what is in the files of a folder.
func folderContent(t *testing.T, path string) map[string]string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(path, "*"))
	if err != nil {
		t.Fatal(err)
	}
	content := make(map[string]string)
	for _, name := range names {
		bytes, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		content[name] = string(bytes)
	}
	return content
}

func TestReattachCanStopAnywhere(t *testing.T) {
	everyStop(t, func(string) {},
		func(d *Dir) error {
			s, err := d.Open()
			if err != nil {
				return err
			}
			if err := s.Commit(founded()); err != nil {
				return err
			}
			if err := waysToRemove["folder emptied"](d.path, s.Path()); err != nil {
				return err
			}
			s.Close()
			return d.Reattach()
		},
		func(d *Dir, done []string, finished bool) {
			s, err := d.Open()
			var damage *DamageError
			if errors.As(err, &damage) && !finished {
				if _, err := d.Quarantine(damage.Error()); err != nil {
					t.Fatalf("after %q: %v", done, err)
				}
				s = openStoreIn(t, d)
			} else if err != nil {
				t.Fatalf("after %q: %v", done, err)
			}
			whole := s.Meta().Identity == protocol.Identity{Store: 7, Lineage: lineage} && s.Last() == 1
			blank := s.Meta().Identity.Lineage.Blank() && s.Last() == 0
			if !whole && (finished || !blank) {
				t.Errorf("after %q: %+v", done, s.Meta())
			}
		})
}

// Whoever waits for a sign of life never waits for the disk to take all of a large
// file at once.
func TestReattachSyncsAsItGoes(t *testing.T) {
	opt, written, told := small, "", 0
	unsynced := false
	opt.Before = func(operation, path string) error {
		if operation == "sync" && path == written {
			unsynced = false
		}
		return nil
	}
	opt.Opening = func(done, total int64) {
		if written == "" {
			return
		}
		if told++; unsynced {
			t.Errorf("%d of %d bytes are reported, and not synced", done, total)
		}
		unsynced = done < total
	}
	d := openDir(t, t.TempDir(), opt)
	s := openStoreIn(t, d)
	commit(t, s, founded(), &protocol.Write{Entries: batches(2, 5, 1, 5<<20)})
	if err := os.Remove(segmentsOf(s)); err != nil {
		t.Fatal(err)
	}
	s.Close()
	written, unsynced = segmentsOf(s)+fsys.TemporarySuffix, true
	if err := d.Reattach(); err != nil {
		t.Fatal(err)
	}
	if told < 3 {
		t.Errorf("%d signs of life for 25 MiB", told)
	}
}

// A removal that goes on while the store is written again may take anything of it.
func TestStoreIsWrittenAgainDuringARemoval(t *testing.T) {
	for _, step := range []string{"write", "sync", "rename"} {
		t.Run(step, func(t *testing.T) {
			path, opt, removals := filepath.Join(t.TempDir(), "store"), small, 0
			opt.Before = func(operation, _ string) error {
				if operation != step || removals == 0 {
					return nil
				}
				removals--
				return os.RemoveAll(path)
			}
			d := openDir(t, path, opt)
			s := openStoreIn(t, d)
			commit(t, s, founded())
			if err := os.RemoveAll(path); err != nil {
				t.Fatal(err)
			}
			s.Close()
			removals = 3
			if err := d.Reattach(); err != nil {
				t.Fatal(err)
			}
			if s = openStoreIn(t, d); removals > 0 || s.Last() != 1 {
				t.Errorf("%d removals are left, the last entry is %d", removals, s.Last())
			}
		})
	}
}

// A slow removal may also take the new files before they are open.
func TestStoreOutlivesARemovalBeforeItIsOpenAgain(t *testing.T) {
	for name, remove := range waysToRemove {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "store")
			d := openDir(t, path, small)
			s := openStoreIn(t, d)
			commit(t, s, founded(), &protocol.Write{Entries: batches(2, 20, 1, 9000)})
			if err := errors.Join(os.RemoveAll(path), s.Close(), d.Reattach(), remove(path, s.Path())); err != nil {
				t.Fatal(err)
			}
			for _, again := range []string{"in this process", "in the next one"} {
				if s = openStoreIn(t, d); s.Last() != 21 {
					t.Fatalf("%s, the last entry is %d", again, s.Last())
				}
				d.abandon()
				d = openDir(t, path, small)
			}
		})
	}
}

// A removal that goes on while the store is written again takes the files that are
// written first. The store stays open while they are written once more.
func TestFolderIsMendedBelowAnOpenStore(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, small)
	s := openStoreIn(t, d)
	commit(t, s, founded())
	for i, spoil := range []func() error{
		func() error { return os.Remove(filepath.Join(path, directory.LockName)) },
		func() error { return os.Remove(filepath.Join(path, directory.PointerName)) },
		func() error {
			return os.WriteFile(filepath.Join(path, directory.PointerName), []byte("something"), 0o600)
		},
		func() error {
			return errors.Join(os.Remove(filepath.Join(path, directory.LockName)), os.Remove(filepath.Join(path, directory.PointerName)))
		},
	} {
		if !d.Attached() {
			t.Fatalf("%d: not attached", i)
		}
		if err := spoil(); err != nil {
			t.Fatal(err)
		}
		if d.Attached() {
			t.Errorf("%d: not noticed", i)
		}
		if err := d.Mend(); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenDir(path, owner, small); !errors.Is(err, ErrLocked) {
			t.Errorf("%d: another process takes the folder: %v", i, err)
		}
		commit(t, s, &protocol.Write{Entries: batches(s.Last()+1, 1, 1, 100)})
	}
	was := s.Last()
	if marked := d.storeOptions().mark.Get(s.states.Load().durable.head.Tag); marked.Frame != s.states.Load().durable.head.Frames {
		t.Errorf("the new lock file knows of frame %d", marked.Frame)
	}
	d.abandon()
	s = openStoreIn(t, openDir(t, path, small))
	if s.Last() != was || s.Meta().Identity.Store != 7 {
		t.Errorf("the next process has %+v, last %d; want %d", s.Meta(), s.Last(), was)
	}
}

// A disk that is mounted late has another copy of the store, with the same tag and fewer frames.
func TestAStoreThatAppearsAtThePathStaysIntact(t *testing.T) {
	for name, repair := range map[string]func(*Dir, *Store) error{
		"mend":     func(d *Dir, s *Store) error { return errors.Join(d.Mend(), s.Close()) },
		"reattach": func(d *Dir, s *Store) error { return errors.Join(s.Close(), d.Reattach()) },
	} {
		path := filepath.Join(t.TempDir(), "store")
		d := openDir(t, path, small)
		s := openStoreIn(t, d)
		commit(t, s, founded())
		want := s.Last()
		if err := os.CopyFS(path+".disk", os.DirFS(path)); err != nil {
			t.Fatal(err)
		}
		commit(t, s, &protocol.Write{Entries: batches(s.Last()+1, 1, 1, 100)})
		if err := errors.Join(os.Rename(path, path+".hidden"), os.Rename(path+".disk", path)); err != nil {
			t.Fatal(err)
		}
		if repair(d, s) == nil {
			t.Errorf("%s has taken the other store's directory", name)
		}
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if got := openStoreIn(t, openDir(t, path, small)).Last(); got != want {
			t.Errorf("after %s, the other store ends at %d, want %d", name, got, want)
		}
	}
}
