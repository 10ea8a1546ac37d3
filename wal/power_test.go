//go:build !arm

package wal

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"holdfast/test/testdisk"
	"holdfast/test/tier"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/pagecheck"
)

// A process works on a disk that records every change (test/testdisk); then the
// power is cut at many moments, and what is left each time is judged. The next
// process goes on with one of these, so the way back is cut as well.

var (
	powerFor  = flag.Duration("power", 0, "how long TestPowerCuts goes on; 0: a short fixed run")
	powerSeed = flag.Uint64("power-seed", 0, "the first seed of TestPowerCuts; 0: a fixed one, or with -power a fresh one")
)

const (
	cutsPerLife = 80
	shortLives  = 5 // of each of three histories, the last one with keys
)

// powerFixture is the store that processes copy.
type powerFixture struct {
	chunks [][]byte
	file   string // with the chunks
	copied picture
	ram    string // a folder for images
}

func newPowerFixture(t *testing.T) *powerFixture {
	t.Helper()
	f := &powerFixture{ram: ramFolder(t)}
	f.chunks = chunksOf(t, source(t), 32<<10)
	f.file = filepath.Join(t.TempDir(), "chunks")
	if err := writeChunks(f.file, f.chunks); err != nil {
		t.Fatal(err)
	}
	l := &life{history: newHistory(0, f.chunks, picture{}), folder: t.TempDir()}
	if err := errors.Join(l.start(), l.do(step{kind: switching, store: 1})); err != nil {
		t.Fatal(err)
	}
	f.copied = lookAt(t, l.store)
	l.dir.abandon()
	return f
}

// command is the process, with its arguments.
func (f *powerFixture) command(folder string, seed uint64, done, until int) *exec.Cmd {
	c := exec.Command(os.Args[0])
	c.Env = append(os.Environ(), fmt.Sprintf("%s=%d %d %d %s", powerVariable, seed, done, until, f.file), childFolder+"="+folder)
	c.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return c
}

// recorded lets a process live on a disk that begins as a folder ("": empty), and
// returns the disk and the moment when it began.
func (f *powerFixture) recorded(t *testing.T, from string, seed uint64, done int) (*testdisk.Disk, int) {
	t.Helper()
	d := testdisk.New()
	if from != "" {
		if err := d.Load(from); err != nil {
			t.Fatal(err)
		}
	}
	began := d.Length()
	mount, err := d.Mount()
	if err != nil {
		t.Fatal(err)
	}
	out, err := f.command(d.Path(), seed, done, done+stepsPerLife).CombinedOutput()
	if err != nil {
		t.Errorf("seed %d, after %d steps: %v: %s", seed, done, err, out)
	}
	if err := mount.Unmount(); err != nil {
		t.Error(err)
	}
	return d, began
}

// cutter cuts the power of one life at one moment after the other.
type cutter struct {
	*powerFixture
	cut     *testdisk.Cut
	seed    uint64
	began   int // steps done when the life began
	moments []moment
}

// at cuts the power after so many changes, and returns how many steps were done.
func (c *cutter) at(moment int, draw uint64) (steps int, err error) {
	c.cut.Advance(moment)
	t, ok := decodeTold(c.cut.Read(toldName))
	if !ok || t.steps < uint64(c.began) {
		t = told{steps: uint64(c.began)}
	}
	image, err := os.MkdirTemp(c.ram, "image-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(image)
	if err := c.lay(image, draw); err != nil {
		return 0, err
	}
	steps, err = judge(image, c.seed, c.moments, t, draw%4 == 0)
	if err != nil {
		err = fmt.Errorf("seed %d, power cut after %d changes, draw %d, %s; %d steps were told: %w", c.seed, moment, draw, c.cut.Pending(), t.steps, err)
	}
	return steps, err
}

// lay lays out what is left of the moment that the cut is at.
func (c *cutter) lay(image string, draw uint64) error {
	return c.cut.Lay(rand.New(rand.NewPCG(c.seed, draw)), image)
}

// TestPowerCuts: nothing that the store has told is lost, whenever the power is cut
// and whatever was not synced is lost. Steps are commits, restarts, copies of other
// stores, switches to them, and quarantines; the folder is made on the way.
func TestPowerCuts(t *testing.T) {
	tier.Long(t)
	f := newPowerFixture(t)
	if m, err := testdisk.New().Mount(); err != nil {
		processCuts(t, f, err)
		return
	} else if err := m.Unmount(); err != nil {
		t.Fatal(err)
	}
	seed, histories, lives := uint64(1), 3, shortLives
	if *powerFor > 0 {
		seed, histories, lives = rand.Uint64N(1<<40), 1<<30, 12
	}
	if *powerSeed > 0 {
		seed = *powerSeed
	}
	t.Logf("seeds from %d on", seed)
	began, cuts := time.Now(), 0
	for n := range histories {
		cuts += f.history(t, seed+uint64(n), lives)
		if t.Failed() || *powerFor > 0 && time.Since(began) > *powerFor {
			break
		}
	}
	t.Logf("%d power cuts in %v", cuts, time.Since(began).Round(time.Second))
}

// TestPowerCutsBesideUpkeep runs two steady histories, the second one with keys.
func TestPowerCutsBesideUpkeep(t *testing.T) {
	tier.Long(t)
	f := newPowerFixture(t)
	if m, err := testdisk.New().Mount(); err != nil {
		t.Skipf("NOT TESTED on this machine: %v", err)
	} else if err := m.Unmount(); err != nil {
		t.Fatal(err)
	}
	f.history(t, 4, 2)
	f.history(t, 28, 1)
}

// history is one folder through so many lives, and returns the number of cuts.
func (f *powerFixture) history(t *testing.T, seed uint64, lives int) (cuts int) {
	t.Helper()
	from, done := "", 0
	random := rand.New(rand.NewPCG(seed, 1<<32))
	moments := newHistory(seed, f.chunks, f.copied).moments((lives + 1) * stepsPerLife)
	for range lives {
		disk, began := f.recorded(t, from, seed, done)
		c := &cutter{f, disk.Cut(), seed, done, moments}
		when := make([]int, cutsPerLife)
		for i := range when {
			when[i] = began + random.IntN(disk.Length()-began+1)
		}
		slices.Sort(when)
		last := cutsPerLife/2 + random.IntN(cutsPerLife/2)
		for i, moment := range when {
			steps, err := c.at(moment, uint64(i))
			if err != nil {
				t.Error(err)
				return cuts
			}
			cuts++
			if i != last {
				continue
			}
			if from != "" {
				os.RemoveAll(from)
			}
			from = filepath.Join(f.ram, fmt.Sprint("life-", seed, "-", cuts))
			if err := errors.Join(os.Mkdir(from, 0o700), c.lay(from, uint64(i))); err != nil {
				t.Fatal(err)
			}
			done = steps
		}
	}
	return cuts
}

// processCuts is what can be tested without a disk that loses what is not synced: a
// process that is killed at any moment leaves everything that it has written.
func processCuts(t *testing.T, f *powerFixture, why error) {
	fmt.Printf("POWER CUTS ARE NOT TESTED HERE, only processes that are killed at any moment: %v\n", why)
	const seed, until = 1, 400
	random := rand.New(rand.NewPCG(seed, 0))
	folder := filepath.Join(f.ram, "life")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	moments := newHistory(seed, f.chunks, f.copied).moments(until)
	kills := 0
	for done := 0; done < until; kills++ {
		child := f.command(folder, seed, done, until)
		if err := child.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan struct{})
		go func() { // it gets somewhere, and then at any moment
			for until := uint64(done + 1 + random.IntN(40)); saidIn(folder).steps < until; {
				select {
				case <-ended:
					return
				case <-time.After(time.Millisecond):
				}
			}
			child.Process.Kill()
		}()
		child.Wait() // how it ended does not matter, what it left does
		close(ended)
		said := saidIn(folder)
		said.steps = max(said.steps, uint64(done))
		image := filepath.Join(f.ram, "image")
		err := os.CopyFS(image, os.DirFS(folder))
		if err == nil {
			done, err = judge(image, seed, moments, said, true)
		}
		if err != nil {
			t.Fatalf("after %d kills: %v", kills, err)
		}
		os.RemoveAll(image)
	}
	t.Logf("%d kills", kills)
}

// saidIn is what a process has told in an ordinary folder.
func saidIn(folder string) told {
	content, _ := os.ReadFile(filepath.Join(folder, toldName))
	said, _ := decodeTold(content)
	return said
}

// TestPowerCutsFindWhatIsNotSynced leaves out, in the record of a process, the
// syncs of one kind, as if the code had forgotten them; the cuts have to notice.
func TestPowerCutsFindWhatIsNotSynced(t *testing.T) {
	tier.Long(t)
	f := newPowerFixture(t)
	if m, err := testdisk.New().Mount(); err != nil {
		t.Skipf("NOT TESTED on this machine: %v", err)
	} else if err := m.Unmount(); err != nil {
		t.Fatal(err)
	}
	const seed = 19
	planned, kinds := newHistory(seed, f.chunks, f.copied), map[stepKind]int{}
	for planned.steps < stepsPerLife {
		kinds[planned.next().kind]++
	}
	if len(kinds) != int(quarantined)+1 {
		t.Fatalf("some kind of step is not in the history: %v", kinds)
	}
	disk, began := f.recorded(t, "", seed, 0)
	moments := newHistory(seed, f.chunks, f.copied).moments(2 * stepsPerLife)
	isStore := func(s testdisk.Sync) bool {
		return !s.Folder && strings.HasPrefix(filepath.Base(s.Path), "store-") && strings.HasSuffix(s.Path, directory.IndexSuffix)
	}
	isSegments := func(s testdisk.Sync) bool {
		return strings.HasPrefix(filepath.Base(s.Path), "store-") && strings.HasSuffix(s.Path, directory.SegmentSuffix)
	}
	isMeta := func(offset int64) bool { return offset >= 0 && offset < 2*pagecheck.PageSize }
	for name, forgotten := range map[string]func(testdisk.Sync) bool{
		"the segment file": isSegments,
		"a new segment file": func(s testdisk.Sync) bool {
			return strings.HasSuffix(s.Path, directory.SegmentSuffix+fsys.TemporarySuffix)
		},
		"the large entries of the copy":  func(s testdisk.Sync) bool { return filepath.Base(s.Path) == directory.SegmentPath(directory.StageName) },
		"the pages before the meta page": func(s testdisk.Sync) bool { return isStore(s) && isMeta(s.Next) },
		"the meta page": func(s testdisk.Sync) bool {
			return isStore(s) && len(s.Before) == 1 && isMeta(s.Before[0])
		},
		"a new store": func(s testdisk.Sync) bool {
			return strings.HasSuffix(s.Path, directory.IndexSuffix+fsys.TemporarySuffix)
		},
		"the copy":         func(s testdisk.Sync) bool { return filepath.Base(s.Path) == directory.StageName },
		"current":          func(s testdisk.Sync) bool { return filepath.Base(s.Path) == directory.PointerName+fsys.TemporarySuffix },
		"the folder":       func(s testdisk.Sync) bool { return s.Folder && s.Path == storeFolder },
		"the quarantine":   func(s testdisk.Sync) bool { return s.Folder && filepath.Base(s.Path) == directory.QuarantineName },
		"the folder's own": func(s testdisk.Sync) bool { return s.Folder && s.Path == filepath.Dir(storeFolder) },
		"the one above":    func(s testdisk.Sync) bool { return s.Folder && s.Path == "" },
	} {
		t.Run(name, func(t *testing.T) {
			c := &cutter{f, disk.Cut(), seed, 0, moments}
			c.cut.Ignore = forgotten
			when := soonAfter(disk, began, forgotten)
			if len(when) == 0 {
				t.Fatal("the process makes no such sync")
			}
			for i, moment := range when {
				if _, err := c.at(moment, uint64(i)); err != nil {
					t.Logf("found by cut %d: %v", i+1, err)
					return
				}
			}
			t.Error("nobody noticed")
		})
	}
}

// soonAfter returns random moments after each sync of one kind, ascending. Most of them are
// right behind it: the next sync may make good what was forgotten. If none does, that may
// show only at the end.
func soonAfter(disk *testdisk.Disk, began int, kind func(testdisk.Sync) bool) (when []int) {
	random := rand.New(rand.NewPCG(1, 2))
	passing := disk.Cut()
	passing.Ignore = func(s testdisk.Sync) bool {
		if at := passing.At(); at >= began && kind(s) {
			for range 30 {
				when = append(when, at+1+random.IntN(1+random.IntN(20)))
			}
		}
		return false
	}
	passing.Advance(disk.Length())
	if len(when) > 0 {
		when = append(when, slices.Repeat([]int{disk.Length()}, 20)...)
	}
	slices.Sort(when)
	return when
}

// cutEverywhere lets a process only open the store in a directory, and cuts the power after every
// single change that it makes to the disk.
func cutEverywhere(t *testing.T, from string, opt Options, whole func(*Dir) error) {
	t.Helper()
	disk := testdisk.New()
	must(t, disk.Load(from))
	began := disk.Length()
	mount, err := disk.Mount()
	if err != nil {
		t.Skipf("NOT TESTED on this machine: %v", err)
	}
	out, err := newPowerFixture(t).command(disk.Path(), 0, 0, 0).CombinedOutput()
	if err := errors.Join(err, mount.Unmount()); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cut, image := disk.Cut(), filepath.Join(ramFolder(t), "image")
	for moment := began; moment <= disk.Length(); moment++ {
		cut.Advance(moment)
		for draw := range uint64(3) {
			must(t, errors.Join(os.RemoveAll(image), os.Mkdir(image, 0o700), cut.Lay(rand.New(rand.NewPCG(uint64(moment), draw)), image)))
			d, err := OpenDir(filepath.Join(image, storeFolder), owner, opt)
			if err == nil {
				err = whole(d)
				d.abandon()
			}
			if err != nil {
				t.Fatalf("after %d of %d changes, draw %d: %v", moment-began, disk.Length()-began, draw, err)
			}
		}
	}
}

func TestPowerCutsDuringAMigration(t *testing.T) {
	tier.Long(t)
	from := t.TempDir()
	unpackLegacy(t, "head-4-unfinished", filepath.Join(from, storeFolder))
	cutEverywhere(t, from, flipOptions, migratedWhole)
}

func TestPowerCutsDuringAChangeOfKey(t *testing.T) {
	tier.Long(t)
	for _, change := range keyChanges {
		name := change[0] + ">" + change[1]
		t.Run(name, func(t *testing.T) {
			t.Setenv(keysVariable, name)
			from, previous := t.TempDir(), keyNamed(change[0])
			want := markedStore(t, filepath.Join(from, storeFolder), previous)
			cutEverywhere(t, from, withKeys(flipOptions, keyNamed(change[1]), previous), func(d *Dir) error { return changedWhole(t, d, want) })
		})
	}
}
