package wal

import (
	"cmp"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
)

// The defaults of Options.
const (
	defaultMapBytes     = 64 << 30
	defaultJournalBytes = 4 << 20
	defaultDropPieces   = 1024
	defaultSpareBytes   = 32 << 20
)

// maxNameBytes bounds the names of an Owner.
const maxNameBytes = 255

// Owner is who a store folder belongs to.
type Owner struct {
	Cluster string
	Member  string
}

// Options tune a folder and its stores. The zero value is right for use.
type Options struct {
	MapBytes     int64            // address space reserved for the memory map; 0: 64 GiB
	JournalBytes int64            // size of the small segment, and half the usual size of the large one; 0: 4 MiB
	MaxBytes     int64            // limit of the store's files, kept to about 1 MiB; a store above it keeps its reserve; 0: none
	DropPieces   int              // one Write.Drop ends after so many pieces of 4 KiB or large entries; 0: 1024
	SpareBytes   int64            // of free space that Store.Trim leaves, beside an eighth of what is in use; 0: 32 MiB
	Now          func() time.Time // for the notes in the quarantine; nil: time.Now
	Random       func() uint64    // for store IDs; nil: the system's random source
	Keys         Keys             // the zero value: no store is encrypted
	// Before is asked before each change of a name or of a small file in the
	// folder, and before a store takes a commit ("commit") or syncs a file
	// outside of a transaction ("sync"); its error takes the change's place. A simulation fills a
	// disk there, and cuts a process off. Nil: nobody is asked.
	Before func(operation, path string) error

	// Room says what Store.Room and Store.Reserve say, for a simulation whose disks
	// are full or not. The store then keeps no reserve. Nil: it is measured.
	Room func() (room, reserve int64)
	// Opening is told, at least every 64 MiB, how many bytes of a store's file were checked
	// while it is opened, or written again, of so many at most: free pages count in total.
	// OpenDir and methods of Dir call it, so it must call neither Dir nor Store. Nil: nobody is told.
	Opening func(done, total int64)
	// Migrating is told how many bytes of a store of an earlier release were converted: at the
	// start, every 8 MiB, and with done equal to total when the new store is the current one.
	// Dir.Open calls it. Nil: Opening is told.
	Migrating func(done, total int64)
	// Rekeying is like Migrating for a store that is rewritten for Keys.Current. From and to are the
	// IDs of the keys, and empty for none. Nil: nobody is told.
	Rekeying func(from, to string, done, total int64)
	// Warn is told Store.Warning, unless that is empty, when Dir.Open opens its first store. It is
	// also told KeyReport.Warnings then, and that the store is above MaxBytes.
	Warn func(text string)

	disk         fsys.Ops
	duringUpkeep func() // see Store.pause
}

// Dir is a store folder whose lock this process holds. Its methods may be called
// by any goroutine.
type Dir struct {
	path  string
	owner Owner
	opt   Options
	lock  *os.File

	mu      sync.Mutex
	pointer directory.Pointer // as the file says
	written os.FileInfo       // of that file; nil: it was gone at once
	// located: the file system says which file a name belongs to.
	located bool
	// uncertain is set when the file may say something else after a crash. What
	// is the store cannot be told then, until the folder is opened again.
	uncertain error
	store     *Store // the one opened last, or nil
	stage     *Stage // the one begun last, or nil
	removed   removedFiles
}

// OpenDir takes the folder for this process, creating it when it is missing, and
// finishes what a crash interrupted. ErrForeign, ErrUnknownFormat, ErrKey, ErrLocked and
// ErrDiskFull are told apart; whatever is refused has not been touched.
func OpenDir(path string, owner Owner, opt Options) (*Dir, error) {
	opt.MapBytes = cmp.Or(opt.MapBytes, defaultMapBytes)
	opt.JournalBytes = cmp.Or(opt.JournalBytes, defaultJournalBytes)
	opt.DropPieces = cmp.Or(opt.DropPieces, defaultDropPieces)
	opt.SpareBytes = cmp.Or(opt.SpareBytes, defaultSpareBytes)
	if opt.Now == nil {
		opt.Now = time.Now
	}
	if opt.Random == nil {
		opt.Random = systemRandom
	}
	if opt.Migrating == nil {
		opt.Migrating = opt.Opening
	}
	if opt.Before != nil {
		opt.disk.Before = opt.Before
	}
	if len(owner.Cluster) > maxNameBytes || len(owner.Member) > maxNameBytes {
		return nil, fmt.Errorf("open store directory %s: a name of more than %d bytes", path, maxNameBytes)
	}
	d := &Dir{path: path, owner: owner, opt: opt}
	if _, err := d.inspectWithKeys(); err != nil {
		return nil, fmt.Errorf("open store directory %s: %w", path, err)
	}
	if err := d.takeLock(); err != nil {
		return nil, fmt.Errorf("open store directory %s: %w", path, err)
	}
	// Again, because another process may have held the lock a moment ago.
	found, err := d.inspectWithKeys()
	if err == nil {
		err = unheld(d.path, found.names)
	}
	if err == nil { // the directory may be a fresh copy, of which nothing is durable yet
		err = fsys.SyncTree(d.path)
	}
	if err == nil {
		err = d.syncNames(found)
	}
	if err == nil {
		err = d.settle(found)
	}
	if err != nil {
		_ = fsys.CloseLocked(d.lock) // the error is the one that counts
		return nil, fmt.Errorf("open store directory %s: %w", path, err)
	}
	return d, nil
}

func systemRandom() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.LittleEndian.Uint64(b[:])
}

// inspection is what a folder looks like before anything in it is touched.
type inspection struct {
	names   []string           // ascending
	pointer *directory.Pointer // nil: there is none that can be read; another owner's only if that lost nothing with it
	lost    string             // why, when there should be one
}

// inspect looks at the folder and refuses it when it is not ours.
func (d *Dir) inspect() (inspection, error) {
	names, err := namesIn(d.path)
	if err != nil || len(names) == 0 {
		return inspection{}, err
	}
	found := inspection{names: names}
	content, err := directory.ReadText(filepath.Join(d.path, directory.PointerName))
	var p directory.Pointer
	if err == nil {
		p, err = directory.DecodePointer(content)
	}
	switch {
	case err == nil:
		found.pointer = &p
		if Owner(p.Owner) != d.owner && (!p.Lost().Blank() || slices.Contains(found.names, directory.QuarantineName)) {
			err = foreign(d.path, Owner(p.Owner), d.owner)
		}
	case errors.Is(err, os.ErrNotExist):
		err = d.inspectWithout(&found)
	case errors.Is(err, directory.ErrTextFile), errors.Is(err, syscall.EIO): // the disk cannot read it
		found.lost, err = "the file current was corrupt: "+err.Error(), d.checkOwners(found.names)
	}
	return found, err
}

// inspectWithout looks at a folder that has no pointer: a new one, one that lost
// it, or something else altogether.
func (d *Dir) inspectWithout(found *inspection) error {
	for _, name := range found.names {
		if _, ok := directory.Serial(name); ok {
			found.lost = "the file current was missing"
			continue
		}
		switch name {
		case directory.LockName, directory.QuarantineName, directory.StageName, directory.SegmentPath(directory.StageName), directory.LostAndFoundName,
			directory.CorruptName, directory.ResolverName, directory.LastBackupName, directory.WatchersName, directory.NoticesName,
			directory.EventsName, directory.LoginsName, directory.OutgrownName, directory.PointerName + fsys.TemporarySuffix:
		default:
			return fmt.Errorf("%w: it contains %q and no store; use an empty directory", ErrForeign, name)
		}
	}
	return d.checkOwners(found.names)
}

// checkOwners asks the store files themselves whom they belong to.
func (d *Dir) checkOwners(names []string) error {
	for _, serial := range directory.Serials(names) {
		path := d.storePath(serial)
		if peeked := d.peek(path); peeked.HasCheckpoint && Owner(peeked.Checkpoint.Owner) != d.owner {
			return foreign(path, Owner(peeked.Checkpoint.Owner), d.owner)
		}
	}
	return nil
}

func foreign(path string, theirs, ours Owner) error {
	return fmt.Errorf("%s %w: it holds the state of member %q of cluster %q, and this is member %q of cluster %q; if the member or cluster was renamed, restore the old name or run `holdfast rename`; otherwise use another directory",
		path, ErrForeign, theirs.Member, theirs.Cluster, ours.Member, ours.Cluster)
}

// takeLock creates what is missing of the folder and locks it.
func (d *Dir) takeLock() error {
	if err := d.opt.disk.MakeDirs(d.path, 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(filepath.Join(d.path, directory.LockName), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("not writable: %w", fsys.AsDiskFull(err))
	}
	err = fsys.TryLock(f, syscall.LOCK_EX)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		holder, _ := io.ReadAll(io.LimitReader(f, directory.HolderBytes)) // only for the message
		f.Close()
		return fmt.Errorf("%w by process %s, or by `holdfast verify` or `inspect`, which read it; two processes cannot share a store", ErrLocked, cmp.Or(strings.TrimSpace(string(holder)), "unknown"))
	}
	if err != nil {
		f.Close()
		return fmt.Errorf("lock: %w", err)
	}
	if err := fsys.HandOver(f.Name()); err != nil {
		f.Close()
		return err
	}
	fsys.DisableCopyOnWrite(f)
	if parent, err := os.Open(d.path); err == nil { // also for the files of a backup that is copied here
		fsys.DisableCopyOnWrite(parent)
		parent.Close()
	}
	// The process number is for the other's message; a full disk may refuse it.
	_, _ = fmt.Fprintf(f, "%-*d\n", directory.HolderBytes-1, os.Getpid())
	d.lock = f
	there, err := fsys.Names(f.Name(), f)
	d.located = d.located || there && err == nil
	return nil
}

// unheld returns ErrLocked if a process has a store of the folder open, whose lock was
// removed: bbolt locks the store's file, too. The kernel takes the locks of a process
// that was killed one after the other.
func unheld(folder string, names []string) error {
	for _, name := range names {
		if _, ok := directory.Serial(name); !ok {
			continue
		}
		f, err := os.Open(filepath.Join(folder, name))
		if err != nil {
			continue // whoever reads it says why
		}
		held := func() bool { return errors.Is(fsys.TryLock(f, syscall.LOCK_SH), syscall.EWOULDBLOCK) }
		busy := held()
		for until := time.Now().Add(indexdb.LockTimeout); busy && time.Now().Before(until); busy = held() {
			time.Sleep(indexdb.LockTimeout / 20)
		}
		_ = fsys.CloseLocked(f) // it was only read
		if busy {
			return fmt.Errorf("%w by a process that has %s open, although the directory's lock was removed; stop it first", ErrLocked, f.Name())
		}
	}
	return nil
}

// settle brings the folder into a state without leftovers of a crash.
func (d *Dir) settle(found inspection) error {
	switch {
	case found.pointer != nil && d.continues(found.pointer):
		d.pointer = *found.pointer
		d.written, _ = os.Lstat(d.pointerPath())
	case found.lost != "":
		if err := d.setPointer(d.pointerAfterLoss(found)); err != nil {
			return err
		}
	default: // a new directory, or an unused store of another owner or key
		if err := d.setPointer(directory.Pointer{Owner: layout.Owner(d.owner)}); err != nil {
			return err
		}
	}
	for _, name := range found.names {
		if directory.IndexPath(name) == directory.StageName || strings.HasSuffix(name, fsys.TemporarySuffix) { // unfinished
			if err := d.opt.disk.Remove(filepath.Join(d.path, name)); err != nil {
				return err
			}
		}
	}
	for _, serial := range directory.Serials(found.names) {
		path := d.storePath(serial)
		var err error
		switch {
		case serial == d.pointer.Serial && d.pointer.Current:
		case d.contained(serial), serial > d.pointer.Serial && d.neverUsed(path):
			err = directory.Remove(d.opt.disk, path)
		case serial > d.pointer.Serial:
			_, err = d.moveAside(d.noteFor(serial, "the file current is older than this store, for example because a backup was copied over the directory"))
		default:
			_, err = d.moveAside(d.noteFor(serial, cmp.Or(found.lost, "left behind by a crash")))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// neverUsed reports whether a store file was not opened since it was made, or holds no log. One
// that does not tell has been damaged: files get their names when they are whole.
func (d *Dir) neverUsed(path string) bool {
	found := d.peek(path)
	return found.HasHead && (!found.Head.Opened || found.Head.Identity.Lineage.Blank())
}

// syncNames makes durable what inspect has seen. The process before may have been
// killed between a rename and the sync of the folder; what it renamed is there, is
// going to be relied upon, and would be gone after a loss of power.
func (d *Dir) syncNames(found inspection) error {
	if slices.Contains(found.names, directory.QuarantineName) {
		// First: what left the folder went there.
		if err := d.opt.disk.SyncDir(filepath.Join(d.path, directory.QuarantineName)); err != nil {
			return err
		}
	}
	return d.opt.disk.SyncDir(d.path)
}

// pointerAfterLoss makes a pointer to nothing. Which of the store files was the
// store cannot be told, so none is trusted; all of them are set aside.
func (d *Dir) pointerAfterLoss(found inspection) directory.Pointer {
	p := directory.Pointer{Owner: layout.Owner(d.owner)}
	for _, serial := range directory.Serials(found.names) {
		p.Serial = max(p.Serial, serial)
		n := d.noteFor(serial, "")
		if !n.Identity.Lineage.Blank() {
			p.Replaced = n.Identity.Lineage
			p.Level = max(p.Level, d.levelOf(d.storePath(serial)))
		}
	}
	return p
}

// setPointer replaces the pointer file and then the pointer in memory.
func (d *Dir) setPointer(p directory.Pointer) error {
	err := d.opt.disk.Replace(d.pointerPath(), directory.EncodePointer(&p))
	if errors.Is(err, fsys.ErrUncertain) {
		d.uncertain = err
	}
	if err != nil {
		return err
	}
	d.pointer = p
	d.written, _ = os.Lstat(d.pointerPath())
	return nil
}

func (d *Dir) pointerPath() string { return filepath.Join(d.path, directory.PointerName) }

// nextSerial is above that of every store which is set aside, too: a folder that was
// emptied may still have its quarantine.
func (d *Dir) nextSerial() uint64 {
	last := d.pointer.Serial
	aside, _ := namesIn(filepath.Join(d.path, directory.QuarantineName)) // there may be none
	for _, serial := range directory.Serials(aside) {
		last = max(last, serial)
	}
	return last + 1
}

func (d *Dir) storePath(serial uint64) string {
	return filepath.Join(d.path, directory.IndexName(serial))
}

// Open opens the current store and raises its boot counter; when there is none,
// it creates a blank one first. It rewrites a store whose key is not Keys.Current. *DamageError: the store cannot be trusted;
// Quarantine it and open again.
func (d *Dir) Open() (*Store, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.unused(); err != nil {
		return nil, err
	}
	if !d.pointer.Current {
		if err := d.createBlank(); err != nil {
			return nil, fmt.Errorf("create store in %s: %w", d.path, fsys.AsDiskFull(err))
		}
	}
	return d.openCurrent()
}

// unused says whether the current store is closed and the folder is not.
func (d *Dir) unused() error {
	if d.lock == nil {
		return fmt.Errorf("store directory %s: %w", d.path, ErrClosed)
	}
	if d.store != nil && !d.store.isClosed() {
		return fmt.Errorf("store directory %s: its store is still open", d.path)
	}
	if d.uncertain != nil {
		return fmt.Errorf("store directory %s must be reopened: %w", d.path, d.uncertain)
	}
	return nil
}

// openFiles opens the store that the pointer names, after a migration if it has an old format.
func (d *Dir) openFiles() (*Store, error) {
	if _, err := d.migrate(d.opt.Migrating); err != nil {
		return nil, err
	}
	return openStore(d.storePath(d.pointer.Serial), d.owner, d.storeOptions())
}

// openCurrent opens the store that the pointer names and raises its boot counter.
func (d *Dir) openCurrent() (*Store, error) {
	s, err := d.openRestoring()
	if err == nil && s.key.ID() != d.opt.Keys.Current.seal().ID() {
		if err = d.rekey(s); err == nil {
			s, err = openStore(d.storePath(d.pointer.Serial), d.owner, d.storeOptions())
		}
	}
	if err != nil {
		return nil, err
	}
	s.claim = d.claim
	if !d.pointer.Blank() {
		s.level.Store(int32(d.pointer.Level))
	}
	if !d.pointer.Replaced.Blank() {
		s.lostLevel = max(d.pointer.Level, protocol.BaseLevel)
	}
	if identity := s.Meta().Identity; identity != d.pointer.Identity || s.key.ID() != d.pointer.Key {
		p := d.pointer
		p.Identity, p.Key = identity, s.key.ID()
		err = d.setPointer(p)
	}
	if err == nil {
		err = s.boot()
	}
	if err != nil {
		s.Abandon() // the error is the one that counts
		return nil, err
	}
	if d.store == nil && d.opt.Warn != nil {
		_, warnings := d.quarantineKeys()
		for _, warning := range append(warnings, s.Warning(), s.space.limitWarning()) {
			if warning != "" {
				d.opt.Warn(warning)
			}
		}
	}
	d.store = s
	return s, nil
}

// claim notes the identity, unless that is nil, and the level that the store is about to take.
func (d *Dir) claim(identity *protocol.Identity, level int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.pointer
	if identity != nil {
		p.Identity = *identity
	}
	p.Level = level
	return d.setPointer(p)
}

// createBlank makes a new store with a fresh identity the current one.
func (d *Dir) createBlank() error {
	p := d.pointer
	p.Serial, p.Current, p.Identity, p.Legacy = d.nextSerial(), true, protocol.Identity{}, false
	p.Key = d.opt.Keys.Current.seal().ID()
	for p.Identity.Store == 0 {
		p.Identity.Store = protocol.StoreID(d.opt.Random())
	}
	return d.install(p, func(path string) error {
		return build(path, &d.opt, func(b *builder) error {
			return b.finish(layout.Head{Identity: p.Identity}, &layout.Checkpoint{Owner: p.Owner, Replaced: p.Replaced})
		})
	})
}

// install has a store built under a temporary name, and makes it the one that the pointer names.
func (d *Dir) install(p directory.Pointer, create func(path string) error) error {
	temporary := d.storePath(p.Serial) + fsys.TemporarySuffix
	if err := create(temporary); err != nil {
		return errors.Join(err, directory.Remove(d.opt.disk, temporary))
	}
	err := directory.Install(d.opt.disk, temporary, d.storePath(p.Serial))
	if err == nil {
		err = d.setPointer(p)
	}
	if err != nil && d.uncertain == nil { // the pointer is the old one
		err = errors.Join(err, directory.Remove(d.opt.disk, temporary), directory.Remove(d.opt.disk, d.storePath(p.Serial)))
	}
	return err
}

// peek reads as much as it can of the index of a store of any format.
func (d *Dir) peek(path string) *indexdb.Survey {
	if old, _ := openLegacy(path, directory.SyncMark{}, d.opt.Opening); old != nil {
		defer old.close()
		return old.Survey
	}
	found, _ := checkIndex(path, d.opt.Opening)
	return found
}

func (d *Dir) storeOptions() storeOptions {
	return storeOptions{d.opt, directory.SyncMark{Lock: d.lock}}
}

// Close gives the folder up. The store must be closed; an unfinished copy is
// discarded.
func (d *Dir) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.lock == nil {
		return nil
	}
	if d.store != nil && !d.store.isClosed() {
		return fmt.Errorf("close store directory %s: its store is still open", d.path)
	}
	var err error
	if d.stage != nil {
		err = d.stage.Discard()
	}
	d.removed.close()
	err = errors.Join(err, fsys.CloseLocked(d.lock))
	d.lock = nil
	return err
}
