package wal

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	bolt "go.etcd.io/bbolt"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/pagecheck"
)

// picture is everything that a store can be asked for.
type picture struct {
	meta    Meta
	first   uint64
	last    uint64
	marks   []protocol.Mark
	pairs   []protocol.Pair
	entries []protocol.Entry
}

// look asks a store for everything, except for the boot counter.
func look(s *Store) (p picture, err error) {
	p.meta, p.first, p.last = s.Meta(), s.First(), s.Last()
	p.meta.Boot = 0
	for index := range p.last + 2 {
		mark, _ := s.Mark(index)
		p.marks = append(p.marks, mark)
	}
	err = s.LoadCheckpoint(func(key, value []byte) error {
		p.pairs = append(p.pairs, protocol.Pair{Key: slices.Clone(key), Value: slices.Clone(value)})
		return nil
	})
	if err != nil {
		return p, err
	}
	err = s.Indices(0, math.MaxUint64, func(index uint64) error {
		return s.View(func(r *Reader) error {
			e, _, err := r.entry(index, math.MaxInt)
			p.entries = append(p.entries, e)
			if err != nil {
				return err
			}
			data, err := r.Read(nil, index, 0, uint32(len(e.Data)))
			if err == nil && string(data) != string(e.Data) {
				return fmt.Errorf("entry %d: Read and Entries differ", index)
			}
			return err
		})
	})
	return p, err
}

// isDamage reports whether err is what damage must look like.
func isDamage(err error) bool {
	var damage *DamageError
	return errors.As(err, &damage)
}

// markOf is the sync mark that the process which had a store, now closed, leaves to the next one.
// So many more transactions came after it.
func markOf(t *testing.T, s *Store, more uint64) directory.SyncMark {
	t.Helper()
	lock, err := os.Create(filepath.Join(t.TempDir(), directory.LockName))
	must(t, err)
	t.Cleanup(func() { lock.Close() })
	m, head := directory.SyncMark{Lock: lock}, s.states.Load().durable.head
	m.Set(head.Tag, directory.Synced{Frame: head.Frames, Transaction: head.Transaction + more})
	return m
}

// flips calls try for many random places in the index and in the large entries of a store, and
// restores its files after each. The offset is -1 for a place in the segment file.
func flips(t *testing.T, s *Store, count int, try func(offset int64)) {
	t.Helper()
	found, err := checkIndex(s.Path(), nil)
	must(t, err)
	small, _ := layout.Sorted(slices.Concat(found.Head.Segments[:]...))
	large := layout.Subtract(found.Blocks, small)
	paths := filesOf(s)
	whole := [][]byte{contentOf(t, paths[0])[:found.Meta.HighWater*pagecheck.PageSize], contentOf(t, paths[1])}
	random := rand.New(rand.NewPCG(3, 4))
	for i := range count {
		file, offset := 0, random.Int64N(int64(len(whole[0])))
		switch i % 10 {
		case 0: // the meta pages are small, and matter most
			offset = random.Int64N(pagecheck.MetaBytes) + int64(i/10%2)*pagecheck.PageSize
		case 1, 2:
			at := random.Int64N(layout.Length(large))
			file, offset = 1, layout.Slice(nil, large, at, at+1)[0].From
		}
		flipByte(t, paths[file], offset, whole[file][offset]^1<<random.IntN(8))
		try([]int64{offset, -1}[file])
		for file, path := range paths {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			must(t, err)
			_, err = f.Write(whole[file])
			must(t, errors.Join(err, f.Close()))
		}
	}
}

// One flipped bit anywhere in a stopped store is named, or it was in nobody's
// data; wrong data never comes out.
func TestFlippedBitWhileStopped(t *testing.T) {
	s := source(t)
	commit(t, s, &protocol.Write{HardState: &protocol.HardState{Term: 4, Commit: 18, Release: 17}, Promise: &protocol.Attempt{Epoch: 5, ID: 6}})
	want, err := look(s)
	if err != nil {
		t.Fatal(err)
	}
	path := s.Path()
	s.Close()
	named := 0
	flips(t, s, 300, func(offset int64) {
		s, err := openStore(path, owner, plainOptions(markOf(t, s, 0)))
		if err == nil {
			err = s.boot()
		}
		var got picture
		if err == nil {
			got, err = look(s)
		}
		switch {
		case isDamage(err) || isHole(err):
			named++
		case err != nil:
			t.Errorf("byte %d: %v", offset, err)
		case !reflect.DeepEqual(got, want):
			t.Errorf("byte %d: other data", offset)
		}
		if s != nil {
			s.Close()
		}
	})
	if named < 75 {
		t.Errorf("only %d of 300 flips were noticed", named)
	}
}

// branchPage is the kind in the header of one of bbolt's branch pages.
const branchPage = 0x01

// The same in a store that is open. Flips in branch pages are left out: bbolt can
// be made to search in a circle by one, which nothing but the next opening notices.
func TestFlippedBitWhileOpen(t *testing.T) {
	s := source(t)
	want, err := look(s)
	if err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(s.Path())
	if err != nil {
		t.Fatal(err)
	}
	flips(t, s, 250, func(offset int64) {
		if offset >= 0 && whole[offset/pagecheck.PageSize*pagecheck.PageSize+8] == branchPage {
			return
		}
		got, err := look(s)
		if err == nil && !reflect.DeepEqual(got, want) {
			t.Errorf("byte %d: other data", offset)
		}
		if err != nil && !isDamage(err) && !isHole(err) {
			t.Errorf("byte %d: %v", offset, err)
		}
		s.damage.Store(nil) // the file is put right again
	})
}

// A commit that bbolt would base on the state before the last one, because the
// newest meta page is wrong, must not happen.
func TestCommitOnAnOlderStateIsDamage(t *testing.T) {
	_, s := newStore(t)
	commit(t, s, founded(), &protocol.Write{Entries: batches(2, 3, 1, 10)})
	f, err := os.OpenFile(s.Path(), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	slot := int64(s.states.Load().durable.head.Transaction % 2)
	if _, err := f.WriteAt([]byte{1, 2, 3}, slot*pagecheck.PageSize+pagecheck.PageHeaderBytes+20); err != nil {
		t.Fatal(err)
	}
	if err := s.Commit(&protocol.Write{Entries: batches(5, 1, 1, 10)}); !isDamage(err) {
		t.Fatal(err)
	}
	s.Close()
	if _, err := openStore(s.Path(), owner, plainOptions(directory.SyncMark{})); !isDamage(err) {
		t.Fatalf("opened again: %v", err)
	}
}

// A key that is lost while the store is open is not mistaken for an entry that
// was deleted.
func TestLostKeyIsDamageAndDeletedEntryIsNot(t *testing.T) {
	s := source(t)
	s.present.Set(3, 3) // as if entry 3, which is deleted, had been lost
	err := s.View(func(r *Reader) error {
		if _, err := r.Read(nil, 2, 0, 1); !errors.Is(err, ErrNotPresent) {
			t.Errorf("deleted entry: %v", err)
		}
		_, err := r.Read(nil, 3, 0, 1)
		return err
	})
	if !isDamage(err) || !strings.Contains(err.Error(), "entry 3") {
		t.Fatal(err)
	}
}

// stamp makes the head record that of a transaction.
func stamp(tx *bolt.Tx) error {
	bucket := tx.Bucket([]byte(layout.HeadBucket))
	h, err := layout.DecodeHead(bucket.Get([]byte(layout.HeadKey)))
	h.Transaction = uint64(tx.ID())
	return errors.Join(err, bucket.Put([]byte(layout.HeadKey), layout.AppendHead(nil, &h)))
}

// bbolt itself cannot tell that a key is missing or new: the totals can.
func TestMissingOrForeignKeyIsDamage(t *testing.T) {
	source := source(t)
	source.Close()
	const nothing = "nothing" // the one change that is none
	for name, change := range map[string]func(tx *bolt.Tx) error{
		nothing: func(*bolt.Tx) error { return nil },
		"piece gone": func(tx *bolt.Tx) error {
			key, _ := tx.Bucket([]byte(layout.PiecesBucket)).Cursor().Seek(layout.PiecePrefix(nil, 5, 1))
			return tx.Bucket([]byte(layout.PiecesBucket)).Delete(key)
		},
		"live entry below the horizon gone": func(tx *bolt.Tx) error {
			cursor := tx.Bucket([]byte(layout.PiecesBucket)).Cursor()
			for piece := range layout.Pieces(900) {
				key, _ := cursor.Seek(layout.PiecePrefix(nil, 11, piece))
				if err := tx.Bucket([]byte(layout.PiecesBucket)).Delete(key); err != nil {
					return err
				}
			}
			return nil
		},
		"large entry gone": func(tx *bolt.Tx) error {
			key, _ := tx.Bucket([]byte(layout.PiecesBucket)).Cursor().Seek(layout.PiecePrefix(nil, 8, 0))
			return tx.Bucket([]byte(layout.PiecesBucket)).Delete(key)
		},
		"last entry gone": func(tx *bolt.Tx) error {
			key, _ := tx.Bucket([]byte(layout.PiecesBucket)).Cursor().Last()
			return tx.Bucket([]byte(layout.PiecesBucket)).Delete(key)
		},
		"foreign key in the log": func(tx *bolt.Tx) error { return tx.Bucket([]byte(layout.PiecesBucket)).Put([]byte("x"), nil) },
		"mark gone": func(tx *bolt.Tx) error {
			key, _ := tx.Bucket([]byte(layout.MarksBucket)).Cursor().Last()
			return tx.Bucket([]byte(layout.MarksBucket)).Delete(key)
		},
		"pair gone": func(tx *bolt.Tx) error { return tx.Bucket([]byte(layout.PairsBucket)).Delete([]byte("empty")) },
		"pair of another checksum": func(tx *bolt.Tx) error {
			return tx.Bucket([]byte(layout.PairsBucket)).Put([]byte("empty"), []byte{1, 2, 3, 4})
		},
		"pair without a checksum": func(tx *bolt.Tx) error { return tx.Bucket([]byte(layout.PairsBucket)).Put([]byte("new"), []byte{1}) },
		"head gone":               func(tx *bolt.Tx) error { return tx.Bucket([]byte(layout.HeadBucket)).Delete([]byte(layout.HeadKey)) },
		"checkpoint gone": func(tx *bolt.Tx) error {
			return tx.Bucket([]byte(layout.CheckpointBucket)).Delete([]byte(layout.CheckpointKey))
		},
		"another bucket": func(tx *bolt.Tx) error {
			b, err := tx.CreateBucket([]byte("zoo"))
			return errors.Join(err, b.Put([]byte("a"), nil))
		},
		"bucket gone": func(tx *bolt.Tx) error { return tx.DeleteBucket([]byte(layout.MarksBucket)) },
		"bucket in a bucket": func(tx *bolt.Tx) error {
			_, err := tx.Bucket([]byte(layout.PairsBucket)).CreateBucket([]byte("b"))
			return err
		},
		"head of another one": func(tx *bolt.Tx) error {
			return tx.Bucket([]byte(layout.HeadBucket)).Put([]byte(layout.HeadKey), layout.AppendHead(nil, &layout.Head{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "copy.db")
			whole, err := os.ReadFile(source.Path())
			if err == nil {
				err = os.WriteFile(path, whole, 0o600)
			}
			must(t, os.WriteFile(directory.SegmentPath(path), contentOf(t, segmentsOf(source)), 0o600))
			var db *bolt.DB
			if err == nil {
				db, err = bolt.Open(path, 0o600, &bolt.Options{NoFreelistSync: true})
			}
			if err == nil {
				err = errors.Join(db.Update(func(tx *bolt.Tx) error { return errors.Join(stamp(tx), change(tx)) }), db.Close())
			}
			if err != nil {
				t.Fatal(err)
			}
			s, err := openStore(path, owner, plainOptions(markOf(t, source, 1)))
			if err == nil {
				s.Close()
			}
			if isDamage(err) == (name == nothing) {
				t.Errorf("opened: %v", err)
			}
		})
	}
}

func TestShortFileIsDamage(t *testing.T) {
	s := source(t)
	s.Close()
	used := s.db.Space().End
	for _, size := range []int64{used - pagecheck.PageSize, used / 2, 2 * pagecheck.PageSize, pagecheck.PageSize, 10, 0} {
		if err := os.Truncate(s.Path(), size); err != nil {
			t.Fatal(err)
		}
		if _, err := openStore(s.Path(), owner, plainOptions(directory.SyncMark{})); !isDamage(err) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}

// fixedPages is a small valid store file, and the map of what it holds.
func fixedPages(t testing.TB) []byte {
	s := source(t)
	s.Close()
	used := s.db.Space().End
	data, err := os.ReadFile(s.Path())
	if err != nil {
		t.Fatal(err)
	}
	return data[:used]
}

// Whatever the pages say: no panic and no endless walk.
func FuzzPages(f *testing.F) {
	pages := fixedPages(f)
	f.Add(uint32(0), []byte{})
	f.Add(uint32(pagecheck.PageSize*4+8), []byte{1, 0, 0xff, 0xff})
	f.Add(uint32(pagecheck.PageSize*3+12), []byte{9})
	f.Fuzz(func(t *testing.T, at uint32, patch []byte) {
		data := slices.Clone(pages)
		copy(data[int(at)%len(data):], patch)
		_, err := indexdb.Check(data, nil) // either answer is right; it must come
		if caught := (*fsys.PanicError)(nil); errors.As(err, &caught) {
			t.Fatal(err)
		}
	})
}

func FuzzRecords(f *testing.F) {
	h := layout.Head{Identity: protocol.Identity{Store: 1, Lineage: lineage}, Last: 7}
	c := layout.Checkpoint{Owner: layout.Owner(owner), Index: 5, Horizon: 4}
	c.Configuration = protocol.NewConfiguration(protocol.Voter{Name: "n1", Store: 1})
	c.Foundings = []protocol.Founding{{Index: 1, Voter: protocol.Voter{Name: "n1", Store: 1}}}
	m := protocol.Mark{Index: 3, Term: 2, Lineage: lineage}
	f.Add(layout.AppendHead(nil, &h))
	f.Add(layout.AppendCheckpoint(nil, &c))
	f.Add(layout.AppendMarkValue(nil, m))
	f.Add(layout.AppendPieceKey(nil, layout.PieceKey{Index: 9, Header: layout.Header{Kind: protocol.KindBatch, Size: 10}}))
	f.Add(directory.EncodePointer(&directory.Pointer{Owner: layout.Owner(owner), Serial: 3, Current: true, Aside: directory.Note{Serial: 2, Reason: "a\nb"}}))
	f.Add(directory.EncodeNote(&directory.Note{Serial: 2}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if h, err := layout.DecodeHead(b); err == nil {
			if again, err := layout.DecodeHead(layout.AppendHead(nil, &h)); err != nil || !reflect.DeepEqual(h, again) {
				t.Error("head")
			}
		}
		if c, err := layout.DecodeCheckpoint(b); err == nil {
			if again, err := layout.DecodeCheckpoint(layout.AppendCheckpoint(nil, &c)); err != nil || !reflect.DeepEqual(c, again) {
				t.Error("checkpoint record")
			}
		}
		if k, ok := layout.ParsePieceKey(b); ok && string(layout.AppendPieceKey(nil, k)) != string(b) {
			t.Error("piece key")
		}
		if len(b) > 8 {
			_, _ = layout.DecodeMark(b[:8], b[8:])
		}
		if p, err := directory.DecodePointer(b); err == nil {
			if again, err := directory.DecodePointer(directory.EncodePointer(&p)); err != nil || again.Identity != p.Identity {
				t.Error("pointer")
			}
		}
		_, _ = directory.DecodeNote(b)
	})
}
