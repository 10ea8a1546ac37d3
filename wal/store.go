package wal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"

	"holdfast/protocol"
	"holdfast/wal/internal/directory"
	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/seal"
	"holdfast/wal/internal/segment"
)

// MaxEntryBytes bounds the data of one entry. An encrypted store takes 1 % less.
const MaxEntryBytes = layout.MaxEntryBytes

// Store is one open store. See the package's documentation for which goroutine
// may call what.
type Store struct {
	path string
	opt  storeOptions
	key  *seal.Key // nil: the store is not encrypted
	// claim is called before the store takes a new identity or level, so that the directory
	// knows of it even if the store is corrupt in the next moment. A nil identity is no change.
	claim     func(identity *protocol.Identity, level int) error
	level     atomic.Int32 // as the directory has it; zero: protocol.BaseLevel
	lostLevel int
	padding   atomic.Uint64 // the bits of the argument of KeepFrames

	// mu is held shared while a read transaction begins, and exclusively while the store closes.
	mu      sync.RWMutex
	closed  bool
	db      *indexdb.DB
	file    *segment.File
	removed []*os.File // the files of a closed store that had lost their names, see Dir.Reattach

	states  atomic.Pointer[states]
	present *indexdb.Presence // entries at or below the horizon
	damage  atomic.Pointer[DamageError]
	lack    atomic.Pointer[resourceError] // see Lack
	holes   holeSet
	corrupt corruptReader
	// idleReader is the Reader of the last View. A sync.Pool would let the garbage collector decide
	// whether bytes are read again, and a simulation could not be repeated.
	idleReader atomic.Pointer[Reader]
	// idlePeerReader is that of the last call of Intact.
	idlePeerReader atomic.Pointer[peerReader]
	reading        generations

	// relocating is held from reading entries until they are stored again. It comes before writing.
	relocating sync.Mutex

	// writing makes its holder the committing goroutine, to which the other fields belong. Upkeep
	// releases it for a while; see overlap.go.
	writing     sync.Mutex
	overlap     *overlap  // nil: no upkeep is in progress
	commitWaits bool      // for the end of the overlap
	indexFree   sync.Cond // of writing; one of the two fields above has changed
	wakeTrim    func()    // may be nil
	wakeFold    func()    // may be nil
	log         *segment.Log
	space       *space
	sums        layout.Summer
	// framing: the next frame number is unused. That is unknown after an opening and after a
	// failed frame, until a transaction has skipped the number.
	framing bool
	// unlisted: the last transaction of this process did not store the list of free pages.
	unlisted bool
}

// storeOptions are those of the directory, as OpenDir has completed them.
type storeOptions struct {
	Options
	mark directory.SyncMark
}

// checked is a store whose structure was checked.
type checked struct {
	*indexdb.Survey
	file   *segment.File // nil: it could not be opened
	log    *segment.Log
	pool   *segment.Pool
	frames []layout.Frame // that the index does not contain
}

// checkIndex walks the index at path. After an error the survey has what was learned until then.
func checkIndex(path string, progress func(done, total int64)) (*indexdb.Survey, error) {
	data, err := fsys.Map(path, 4*layout.PageSize)
	if err != nil {
		return &indexdb.Survey{}, err
	}
	defer syscall.Munmap(data)
	return indexdb.Check(data, progress)
}

// checkSegments checks that the segment file is the one that the index was written with, and reads
// the frames that the index does not contain.
func (c *checked) checkSegments(mark directory.SyncMark) error {
	header, err := c.file.Header()
	if err != nil {
		return err
	}
	if header != (segment.Header{Tag: c.Head.Tag, Key: c.Head.Key}) {
		return errors.New("the segment file belongs to another store")
	}
	if c.pool, err = segment.NewPool(c.file, c.Blocks); err != nil {
		return err
	}
	if err := c.checkNewest(); err != nil {
		return err
	}
	if c.log, c.frames, err = segment.Recover(c.file, &c.Head); err != nil {
		return fmt.Errorf("segment file: %w", err)
	}
	if err := checkFrames(c.Survey, c.frames); err != nil {
		return err
	}
	return mark.Check(c.Head.Tag, directory.Synced{Frame: c.Head.Frames + uint64(len(c.frames)), Transaction: c.Head.Transaction})
}

// checkFrames checks that frames continue the log of an index.
func checkFrames(found *indexdb.Survey, frames []layout.Frame) error {
	last := found.Head.Last
	for _, f := range frames {
		if len(f.Entries) == 0 {
			continue
		}
		if first := f.Entries[0].Index; first > last+1 || first <= max(found.Checkpoint.Index, found.Packs.Last) {
			return fmt.Errorf("frame %d: entry %d does not continue the log, which ends at %d", f.Number, first, last)
		}
		last = f.Entries[len(f.Entries)-1].Index
	}
	return nil
}

// openStore opens the store whose index is at path, after checking its structure. It writes nothing.
func openStore(path string, owner Owner, opt storeOptions) (_ *Store, err error) {
	s := &Store{path: path, opt: opt}
	s.indexFree.L = &s.writing
	var c checked
	if c.Survey, err = checkIndex(path, opt.Opening); err != nil {
		return nil, s.openingFailed(err)
	}
	if theirs := Owner(c.Checkpoint.Owner); theirs != owner {
		return nil, foreign(path, theirs, owner)
	}
	key, err := opt.Keys.find(c.Head.Key)
	if err != nil {
		return nil, fmt.Errorf("open store %s: %w", path, err)
	}
	s.key = key.seal()
	if c.file, err = segment.Open(directory.SegmentPath(path), opt.disk); err != nil {
		return nil, s.openingFailed(err)
	}
	if err = c.checkSegments(opt.mark); err == nil {
		s.db, err = indexdb.Open(path, opt.MapBytes)
	}
	if err != nil {
		c.file.Close() // the error is the one that counts
		return nil, s.openingFailed(err)
	}
	st := &state{head: c.Head, checkpoint: c.Checkpoint, marks: c.Marks, packed: c.Packs.Last, saved: c.Packs.Saved}
	for i := range c.frames {
		st = st.with(&c.frames[i])
	}
	s.file, s.log, s.present, s.holes.spans = c.file, c.log, c.Present, c.Packs.Holes
	s.space = &space{opt: &s.opt.Options, db: s.db, file: c.file, log: c.log, pool: c.pool, readers: &s.reading}
	s.space.open(st)
	s.publish(st)
	return s, nil
}

// publish makes a durable state the current one.
func (s *Store) publish(st *state) {
	s.states.Store(&states{durable: st})
	s.space.update(st)
}

// Close gives the store up. It waits for Views that are under way. *DamageError: the
// last commit failed, and what the files have is not known; the store is to be quarantined.
func (s *Store) Close() error {
	s.lockIndex()
	defer s.writing.Unlock()
	var err error
	if s.usable() == nil && (s.unlisted || s.states.Load().durable.framed) {
		if err = s.fold(true); errors.Is(err, ErrDiskFull) { // the frames stay
			err = nil
		}
	}
	return errors.Join(err, s.abandon())
}

// Abandon gives the store up as the end of the process would: the files are left as they are.
func (s *Store) Abandon() error {
	s.lockIndex()
	defer s.writing.Unlock()
	return s.abandon()
}

func (s *Store) abandon() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	s.keepRemoved()
	// Closing the index waits for the readers, so it comes first.
	if err := errors.Join(s.db.Close(), s.file.Close()); err != nil && s.damage.Load() == nil {
		return fmt.Errorf("close store %s: %w", s.path, err)
	}
	return nil
}

// usable returns why the store takes no commit, or nil.
func (s *Store) usable() error {
	if damage := s.damage.Load(); damage != nil {
		return damage
	}
	if s.isClosed() {
		return fmt.Errorf("commit to store %s: %w", s.path, ErrClosed)
	}
	return nil
}

// openingFailed tells what is wrong with the machine from what is wrong with
// the store: only the latter is damage.
func (s *Store) openingFailed(err error) error {
	err = fsys.AsDiskFull(err)
	for _, cause := range []error{
		ErrUnknownFormat, ErrLocked, ErrDiskFull,
		os.ErrPermission, syscall.EROFS, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM,
	} {
		if errors.Is(err, cause) {
			return fmt.Errorf("open store %s: %w", s.path, err)
		}
	}
	if missing := (*fs.PathError)(nil); errors.Is(err, os.ErrNotExist) && errors.As(err, &missing) {
		return s.fail(fmt.Sprintf("the file %s is missing", filepath.Base(missing.Path)), nil)
	}
	return s.fail("found on opening", err)
}

// fail makes the store damaged for good and returns the first damage that was
// found in it.
func (s *Store) fail(what string, err error) error {
	var already *DamageError
	if errors.As(err, &already) {
		return already
	}
	s.damage.CompareAndSwap(nil, &DamageError{Path: s.path, What: what, Err: err})
	return s.damage.Load()
}

// Meta returns what the store knows about itself, as of the last Commit.
func (s *Store) Meta() Meta { return s.states.Load().durable.meta() }

// First is the lowest index from which every entry up to Last is there.
func (s *Store) First() uint64 { return s.states.Load().durable.checkpoint.Horizon + 1 }

// Last is the index of the last entry; zero: the log is empty.
func (s *Store) Last() uint64 { return s.states.Load().durable.head.Last }

// Mark returns the start of the run of entries of one lineage and term that
// holds index, also when that entry is gone. Index 0 has the zero Mark.
func (s *Store) Mark(index uint64) (protocol.Mark, bool) {
	return s.states.Load().durable.mark(index)
}

// PairBytes is about what the pairs of the checkpoint take in the index: pages that
// change much are two thirds to four fifths full.
func (s *Store) PairBytes() int64 {
	return int64(s.states.Load().durable.head.Pairs.Bytes) * 3 / 2
}

// Dying are the entries that checkpoints said to be dead, since the store was opened,
// and that are still there: a Write.Drop lets some of them go. An entry of which that
// was said before is there until a checkpoint says it again. They must not be changed.
func (s *Store) Dying() []uint64 { return s.states.Load().durable.dying }

func (s *Store) isClosed() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.closed
}

// Path is the file of the store's index. The segment file has the same name with the suffix ".seg".
func (s *Store) Path() string { return s.path }

// usage returns the use of space after the last commit, or zeros if the store is closed.
func (s *Store) usage() usage {
	if s.isClosed() {
		return usage{}
	}
	return s.space.usage()
}

// Size is what the store's files take on the disk in bytes, the reserve included.
func (s *Store) Size() int64 { return s.usage().onDisk }

// Used is how many bytes of the store's files hold data: their size without the free space and the
// reserve, which new data takes first.
func (s *Store) Used() int64 { return s.usage().live }

// Waste is how many bytes of the store's files hold no data, and are of no use for new frames either: the
// padding of kept frames, the unused parts of pages and blocks, and short gaps in the segment file.
func (s *Store) Waste() int64 { return s.usage().waste }

// Saved is how many more bytes the store's entries would take without compression.
func (s *Store) Saved() int64 { return s.states.Load().durable.saved }

// Room is about how many bytes Commit can still take, in the files and on the disk. Entries that
// were refused with ErrDiskFull count as stored, until a commit of entries succeeds.
func (s *Store) Room() int64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return 0
	}
	if s.opt.Room != nil {
		room, _ := s.opt.Room()
		return room
	}
	return s.space.room()
}

// Reserve is the part of Room, in bytes, that whoever admits new messages has to
// leave for what makes room: a delete is written before it frees anything. The
// index has the blocks of it, unless the disk was full before.
func (s *Store) Reserve() int64 {
	if s.opt.Room != nil && !s.isClosed() {
		_, reserve := s.opt.Room()
		return reserve
	}
	return s.usage().reserve
}

// DataThatFits returns how many bytes of new data fit into spare bytes of Room beyond the Reserve.
// That is less than spare in a small store, whose reserve grows with its data.
func (s *Store) DataThatFits(spare int64) int64 {
	if s.opt.Room != nil {
		return spare
	}
	return s.usage().dataThatFits(spare)
}

// Warning says why the store's file system cannot keep a reserve for a full disk, and names the
// remedy. It is empty for most file systems.
func (s *Store) Warning() string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.closed {
		return ""
	}
	return cmp.Or(fsys.Warning(s.db.File.File), fsys.Warning(s.file.File))
}

// KeyID is the ID of the key that the store is encrypted with, or empty.
func (s *Store) KeyID() string { return s.key.ID().String() }

// Level returns the highest level whose formats the store may hold; see protocol.Write.Level. Any
// goroutine may call it.
func (s *Store) Level() int { return max(int(s.level.Load()), protocol.BaseLevel) }

// LostLevel returns, for a blank store, the level of the quarantined store that it replaces, or 0 if
// it replaces none.
func (s *Store) LostLevel() int { return s.lostLevel }
