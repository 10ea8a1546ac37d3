package wal

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/wal/internal/fsys"
	"holdfast/wal/internal/indexdb"
	"holdfast/wal/internal/layout"
	"holdfast/wal/internal/segment"
)

// A store allocates its blocks before it needs them, so a full disk shows before anything changes.
//
// The index also keeps a reserve for the commits that free space: a delete is an entry of the log
// before it frees anything, and another program may take the rest of the disk at any moment.
//
// Free space in one file also serves the other. The segment file returns spare blocks to the file
// system when the index cannot grow. A large entry is stored in the index, by value, when the
// segment file cannot grow.
const (
	// A file grows by 1/growthShare of the data, within these bounds.
	growthShare    = 64
	smallestGrowth = 1 << 20
	largestGrowth  = 16 << 20
	// simulatedGrowth keeps the files of a simulation small.
	simulatedGrowth = 64 << 10

	// The reserve is half of the data, within these bounds.
	smallestReserve = 4 << 20
	largestReserve  = 16 << 20
	// keptFree is the part of the reserve that entries leave to checkpoints and drops.
	keptFree = 1 << 20
	// diskMargin is left on the disk for the small files of the directory.
	diskMargin = 256 << 10
	// overhead is what any transaction may write beside its content: the records, the list of free
	// pages, and the branch pages up to the root.
	overhead = 32 * layout.PageSize

	// The small segment takes at most 1/smallSegmentShare of the free space, and the large segment
	// 1/largeSegmentShare of the free space beyond the reserve.
	smallSegmentShare = 64
	largeSegmentShare = 4
	// An unused large segment keeps 1/leastLargeShare of Options.JournalBytes until the store is quiet:
	// 512 KiB. Any short delay of a steady load makes a large entry, which would need a transaction.
	leastLargeShare = 8
	// maxSegmentExtents keeps the head record small.
	maxSegmentExtents = 256
)

// indexCost is what entries add to the index.
type indexCost struct {
	bytes int64 // of their keys and values
	most  int64 // with the unused ends of their pages, at most
}

func (c indexCost) plus(other indexCost) indexCost {
	return indexCost{c.bytes + other.bytes, c.most + other.most}
}

// costOf estimates the cost of entries. With byValue, the large ones are stored in the index too.
func costOf(entries []layout.Entry, byValue bool) (c indexCost) {
	const perKey = 96 // the key, bbolt's bookkeeping, and a share of the branch pages
	for i := range entries {
		e := &entries[i]
		bytes := int64(e.Size) + int64(len(e.Sums))*perKey
		if e.Large() && !byValue {
			bytes = 2*perKey + 4*int64(len(e.Sums))
		}
		c = c.plus(indexCost{bytes, bytes + min(bytes, layout.PageSize/2)})
	}
	return c
}

// usage is a store's use of space, in bytes.
type usage struct {
	onDisk  int64 // both files
	live    int64 // holds data
	reserve int64
	waste   int64 // see Store.Waste
	// indexSpare and segmentSpare are allocated and free.
	indexSpare, segmentSpare int64
	// growth is how much more the size limit and the address space allow.
	growth int64
	// allowed is how much more data the size limit allows.
	allowed int64
	// noHoles: the index cannot get the spare blocks of the segment file.
	noHoles bool
}

// space manages the blocks of a store's two files. Any goroutine may call usage and room. The other
// methods belong to the committing goroutine.
type space struct {
	opt     *Options
	db      *indexdb.DB
	file    *segment.File
	log     *segment.Log
	pool    *segment.Pool
	readers *generations

	st *state // the durable state
	// freed are the blocks of the segment file that readers may still use, oldest first.
	freed      []freedBlocks
	freedBytes int64
	// largeBytes is the size that the large segment should have. It follows the load.
	largeBytes int64
	// extraBytes is how far the large segment may exceed its usual limit; see noteGrowth.
	extraBytes int64
	// savedPadding is how many more bytes kept frames may waste.
	savedPadding int64
	// unsynced: the segment file has changes that the next transaction relies on.
	unsynced bool
	trimming trimming
	bounds   bounds
	// isRecovering: the store was opened with almost no free space, and has yet to regain its reserve.
	isRecovering bool

	mu   sync.Mutex
	last usage
	// refusedBytes is the cost of the last commit of entries if it did not fit, or else zero.
	refusedBytes atomic.Int64
}

// freedBlocks are the blocks that one transaction has freed.
type freedBlocks struct {
	transaction uint64
	blocks      []layout.Extent
}

// update recomputes the usage, for a new durable state or after a file has changed its size.
func (p *space) update(st *state) {
	p.st = st
	index := p.db.Space()
	u := usage{
		onDisk:       index.OnDisk + p.pool.Allocated(),
		indexSpare:   index.Spare() - st.tailCost.bytes,
		segmentSpare: p.pool.Spare() + p.freedBytes + p.log.RestBytes(layout.LargeSegment),
		noHoles:      p.pool.NoHoles(),
	}
	u.growth = min(p.belowLimit(), min(p.db.MaxGrowth(), fsys.UnknownSpace)+index.Holes)
	u.live = index.Live() + st.tailCost.bytes + p.pool.Allocated() - u.segmentSpare - layout.Length(st.head.Segments[layout.SmallSegment])
	inFrames := st.tailCost.bytes + p.log.UsedBytes(layout.LargeSegment)
	u.waste = max(0, u.live-inFrames-int64(st.head.Log.Bytes+st.head.Pairs.Bytes)) + p.pool.Short()
	u.reserve = boundReserve(u.live / 2)
	used := p.allocated() - u.indexSpare - u.segmentSpare
	p.lowerDataBound(used + u.reserve)
	u.allowed = p.bounds.data - used
	p.mu.Lock()
	p.last = u
	p.mu.Unlock()
}

func boundReserve(bytes int64) int64 { return min(max(bytes, smallestReserve), largestReserve) }

// dataThatFits returns the bytes of new data that use up so much free space beyond the reserve.
func (u usage) dataThatFits(spare int64) int64 {
	// At that point the data and its reserve share all the space, and the reserve is a third of it.
	finalReserve := boundReserve((u.live + u.reserve + spare) / 3)
	return spare - max(finalReserve-u.reserve, 0)
}

func (p *space) usage() usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

// noteEntries records the outcome of a commit of entries. The owner repeats a refused commit until it
// fits, so the space that is free meanwhile is no use to other entries.
func (p *space) noteEntries(entries []layout.Entry, refused bool) {
	var cost indexCost
	if refused {
		cost = costOf(entries, true)
	}
	p.refusedBytes.Store(cost.most)
}

// room is about how many bytes the store can still take.
func (p *space) room() int64 {
	u := p.usage()
	room := u.indexSpare + min(p.available(), u.growth)
	if !u.noHoles || room >= u.reserve*3/4 {
		room += u.segmentSpare
	}
	return max(min(room, u.allowed)-p.refusedBytes.Load(), 0)
}

// keptBytes returns the free space that entries leave to checkpoints and drops.
//
// A store whose reserve is used up can take no purge, and not even the first entry of a leader. So after its next opening,
// entries get half of keptFree. Further openings add nothing.
func (p *space) keptBytes() int64 {
	if p.isRecovering && p.room() >= p.usage().reserve {
		p.isRecovering = false
	}
	if p.isRecovering {
		return keptFree / 2
	}
	return keptFree
}

// available is the free space of the disk that the store's files may take.
func (p *space) available() int64 { return max(0, fsys.Available(p.file.File)-diskMargin) }

// growable is how many more bytes the files can get.
func (p *space) growable() int64 { return min(p.available(), p.belowLimit()) }

// margins returns the reserve that the index should have, and the step by which a file grows.
func (p *space) margins() (reserve, step int64) {
	if p.opt.Room != nil {
		return 0, simulatedGrowth
	}
	u := p.usage()
	if p.trimming.tight {
		return u.reserve, smallestGrowth
	}
	return u.reserve, min(max(u.live/growthShare, smallestGrowth), largestGrowth)
}

// provide allocates what the index needs to write so many bytes, with so many of them behind its
// pages, and renews the reserve. Need includes keptFree. It does as much as the disk allows, and
// reports whether need fits.
func (p *space) provide(need, tail int64) (fits bool, err error) {
	reserve, step := p.margins()
	index := p.db.Space()
	lacking := max(need+max(reserve-keptFree, 0)-index.Spare(), tail-index.Tail())
	if lacking <= 0 {
		return true, nil
	}
	defer p.update(p.st)
	// bbolt may choose free pages in holes, which get their blocks only when they are written.
	forHoles := min(index.Holes, need)
	disk := p.growable()
	if disk < lacking+forHoles && p.releaseSpare(lacking+forHoles+step-disk) {
		disk = p.growable()
	}
	for _, bytes := range [...]int64{lacking + step, max(need-index.Spare(), tail-index.Tail())} {
		if bytes = min(layout.RoundUp(bytes), disk-forHoles, p.db.MaxGrowth()) / layout.BlockBytes * layout.BlockBytes; bytes <= 0 {
			break
		}
		if err := p.db.Grow(bytes); err == nil {
			break
		} else if !errors.Is(err, ErrDiskFull) {
			return false, err
		}
	}
	return p.db.Space().Spare()+min(forHoles, disk) >= need, nil
}

// lengthen makes the index longer by up to so many bytes, and reports whether it has grown.
func (p *space) lengthen(bytes int64) (bool, error) {
	before := p.db.Space()
	_, err := p.provide(0, before.Tail()+bytes)
	return p.db.Space().Length > before.Length, err
}

// releaseSpare returns spare blocks of the segment file to the file system, for the index.
func (p *space) releaseSpare(bytes int64) bool {
	p.reclaim()
	if p.pool.Release(bytes, math.MaxInt) == 0 {
		return false
	}
	_ = p.file.File.Sync() // some file systems reuse blocks only after that; no data waits for it
	return true
}

// lend returns about so many bytes of free blocks to the file system, for writes to the index that
// need new blocks: in a hole, or on a file system that copies on write. It reports whether there were any.
func (p *space) lend(bytes int64) (bool, error) {
	defer p.update(p.st)
	if p.releaseSpare(bytes) {
		return true, nil
	}
	if released, err := p.db.Shrink(bytes); released > 0 || err != nil {
		return released > 0, err
	}
	// bbolt does not prefer the free pages that have blocks.
	before := p.db.Space()
	for at, err := before.End, error(nil); at > 0 && err == nil && before.Holes > 0 && p.reclaim(); {
		if now := p.db.Space(); now.Holes >= min(before.Holes+bytes, now.Free) {
			break
		}
		at, err = p.db.Punch(at, layout.PageSize, time.Now().Add(trimWork))
	}
	return p.db.Space().Holes > before.Holes, nil
}

// yield makes so many bytes of the disk available for a file beside the store, and reports whether it
// could. Such files never get the disk's margin, and never the last three quarters of the reserve. They
// also leave the index a tail, because a checkpoint may need adjacent pages.
func (p *space) yield(bytes int64) (fits bool, err error) {
	u := p.usage()
	disk := fsys.Available(p.file.File) - diskMargin // negative if another program has taken the margin
	left := u.indexSpare + disk - bytes
	if !u.noHoles {
		left += u.segmentSpare
	}
	if left < u.reserve*3/4 {
		return false, nil
	}
	if disk >= bytes {
		return true, nil
	}
	defer p.update(p.st)
	p.releaseSpare(bytes - disk)
	lacking := layout.RoundUp(max(0, bytes+diskMargin-fsys.Available(p.file.File)))
	if lacking > 0 && p.db.Space().Tail()-lacking >= keptFree {
		_, err = p.db.Shrink(lacking)
	}
	return p.available() >= bytes, err
}

// coverHoles makes sure that the disk has blocks for a transaction that writes so many bytes, in
// case bbolt chooses free pages in holes.
func (p *space) coverHoles(need int64) (err error) {
	if need = min(need, p.db.Space().Holes); need > 0 {
		if lacking := need - p.growable(); lacking > 0 {
			_, err = p.lend(layout.RoundUp(lacking))
		}
	}
	return err
}

// free takes the blocks that a durable transaction has freed.
func (p *space) free(transaction uint64, blocks []layout.Extent) {
	if len(blocks) > 0 {
		p.freed = append(p.freed, freedBlocks{transaction, blocks})
		p.freedBytes += layout.Length(blocks)
	}
}

// reclaim moves the freed blocks into the pool that no reader uses any more. It reports whether
// all readers began after the last transaction.
func (p *space) reclaim() bool {
	settled := p.readers.settle(p.st.head.Transaction)
	for len(p.freed) > 0 && p.freed[0].transaction <= settled {
		p.pool.Put(p.freed[0].blocks)
		p.freedBytes -= layout.Length(p.freed[0].blocks)
		p.freed = slices.Delete(p.freed, 0, 1)
	}
	return settled == p.st.head.Transaction
}

// stock makes the pool of the segment file hold so many bytes, as far as the disk allows. The file
// grows rather than use a few short extents, because a frame in those needs many writes.
func (p *space) stock(bytes int64) error {
	p.reclaim()
	_, step := p.margins()
	lacking := bytes - p.pool.Spare() + min(p.pool.Short(), step/2)
	if bytes <= 0 || lacking <= 0 {
		return nil
	}
	defer p.update(p.st)
	for _, grow := range [...]int64{max(lacking, step), bytes - p.pool.Spare()} {
		if grow = min(grow, p.growable()/layout.BlockBytes*layout.BlockBytes); grow <= 0 {
			break
		}
		p.unsynced = true
		if err := p.pool.Grow(grow); !errors.Is(err, ErrDiskFull) {
			return err
		}
	}
	return nil
}

// allotment is the space of the segment file that one transaction uses.
type allotment struct {
	taken    []layout.Extent // from the pool; it goes back if the transaction fails
	entries  []layout.Extent // for the commit's large entries; none: they are stored by value
	segments layout.Segments // for the frames after the transaction
}

// allot finds blocks for large entries of so many bytes, and the segments that follow a transaction.
// Both go on with their unused parts. The small segment then comes round to its start again.
func (p *space) allot(entryBytes int64) (a allotment, err error) {
	a.segments[layout.SmallSegment] = p.log.Rotated(layout.SmallSegment)
	list := p.log.Rest(layout.LargeSegment)
	rest := layout.Length(list)
	if entryBytes > rest || p.log.NearlyFull(layout.LargeSegment) {
		p.largeBytes = min(max(2*p.largeBytes, p.opt.JournalBytes/2), p.largestSegment())
	} else if entryBytes == 0 && p.log.UsedBytes(layout.LargeSegment) == 0 {
		least := min(p.largeBytes, p.opt.JournalBytes/leastLargeShare)
		p.largeBytes = max(p.largeBytes/2, least) / layout.BlockBytes * layout.BlockBytes
	}
	if entryBytes+p.largeBytes+rest == 0 {
		return a, nil
	}
	p.reclaim()
	if entryBytes > rest+p.pool.Spare() && entryBytes > rest+p.pool.Spare()+p.growable() {
		entryBytes, p.largeBytes = 0, 0
	}
	reserve, _ := p.margins()
	size := min(p.largeBytes, max(0, p.room()-reserve-entryBytes)/largeSegmentShare) / layout.BlockBytes * layout.BlockBytes
	if err := p.stock(entryBytes + size - rest); err != nil {
		return a, err
	}
	if entryBytes > rest+p.pool.Spare() {
		entryBytes, size = 0, 0
	}
	a.taken = p.pool.Take(entryBytes-rest, math.MaxInt)
	a.taken = append(a.taken, p.pool.Take(min(size, entryBytes+size-rest), maxSegmentExtents-len(list))...)
	list = append(list, a.taken...)
	a.entries = layout.Slice(nil, list, 0, entryBytes)
	a.segments[layout.LargeSegment] = layout.Slice(nil, list, entryBytes, entryBytes+size)
	return a, nil
}

// noteGrowth takes the bytes by which a transaction has added to the data.
//
// A commit that does not fit into the large segment takes three syncs instead of one. So a store that grows
// spends a quarter of its growth on that segment.
func (p *space) noteGrowth(added int64) {
	// The bound on disk space has a margin of 8 MiB and 1/24 of the data; see docs/internals/storage.md.
	margin := 2*p.opt.JournalBytes + p.usage().live/24
	p.extraBytes = min(max(p.extraBytes+added/4, 0), margin, 4*p.opt.JournalBytes)
}

// endGrowth precedes a transaction that drops entries. That one must shorten the segment itself, because a purge
// may be the last commit for long.
func (p *space) endGrowth() {
	p.extraBytes = 0
	p.largeBytes = min(p.largeBytes, p.largestSegment())
}

func (p *space) largestSegment() int64 { return 2*p.opt.JournalBytes + p.extraBytes }

// allotSmall gives a store a new small segment, unless the one that it has is large enough.
func (p *space) allotSmall(a *allotment) error {
	size := min(p.opt.JournalBytes, p.room()/smallSegmentShare) / layout.BlockBytes * layout.BlockBytes
	if old := a.segments[layout.SmallSegment]; layout.Length(old) >= size/2 {
		for _, e := range old { // a copy of the file may have holes; a frame without blocks is refused
			_ = fsys.Allocate(p.file.File, e.From, e.To)
		}
		return nil
	}
	if lacking := size - p.pool.Spare() + p.pool.Short(); lacking > 0 {
		if err := p.pool.Grow(min(lacking, size)); err != nil && !errors.Is(err, ErrDiskFull) {
			return err
		}
	}
	small := p.pool.Take(size, maxSegmentExtents)
	a.taken, p.unsynced = append(a.taken, small...), true
	err := p.file.Zero(small)
	if err == nil {
		a.segments[layout.SmallSegment] = small
	}
	if errors.Is(err, ErrDiskFull) { // every commit is a transaction then
		return nil
	}
	return err
}

// allotPacks takes blocks for packs of so many bytes, or fails with ErrDiskFull.
//
// Packing frees more than it takes, but in the other file and only afterwards. So on a full disk it
// borrows from the index's reserve, and has the free pages of the index returned to the file system.
func (p *space) allotPacks(bytes int64) ([]layout.Extent, error) {
	p.reclaim()
	if p.trimming.noHoles && p.db.Space().Free > p.opt.SpareBytes && p.pool.Spare() < bytes {
		return nil, ErrDiskFull // new entries use up the free pages first, or the files would hold two copies
	}
	if lacking := layout.RoundUp(bytes - p.pool.Spare() - p.growable()); lacking > 0 {
		p.trimming.tighten()
		if index := p.db.Space(); index.Tail()-lacking < overhead || index.Spare()-lacking < keptFree+overhead {
			return nil, ErrDiskFull
		}
		if _, err := p.db.Shrink(lacking); err != nil {
			return nil, err
		}
	}
	if err := p.stock(bytes); err != nil {
		return nil, err
	}
	if p.pool.Spare() < bytes {
		return nil, ErrDiskFull
	}
	return p.pool.Take(bytes, math.MaxInt), nil
}
