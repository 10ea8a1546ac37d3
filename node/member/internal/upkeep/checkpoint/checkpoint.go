// Package checkpoint saves the state machine to the store, and then drops the log entries that
// are dead as of that checkpoint. Only a checkpoint frees space.
//
// A checkpoint has four steps, so that it never holds up the loop for long. It begins at the
// newest applied entry. The state machine then hands out its pages, a few on each tick. The pages
// are sorted in the background. Finally the checkpoint is queued to the store as one write.
//
// A snapshot transfer reads a checkpoint and the entries that it refers to. So the transfer pins
// the checkpoint, and no new one begins while it is pinned.
//
// The owner of a [Checkpointer] calls Applied for every applied entry, Written for every durable
// write, and BeginIfDue and then Continue on every tick, and more often while the log grows fast.
package checkpoint

import (
	"math"
	"slices"
	"time"

	"holdfast/node/machine"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/wal"
)

const (
	// DefaultMaxBytes and DefaultInterval are the usual values of Config.MaxBytes and Config.Interval.
	DefaultMaxBytes = 12 << 20
	DefaultInterval = 15 * time.Minute
	// DefaultCaptureWork is a tenth of a tick, in about microseconds.
	DefaultCaptureWork = 2000
	// PurgedBlocksPerTick is how many index blocks of a purge are accounted for in one tick, which
	// takes about two milliseconds. A checkpoint that is due waits for the last block.
	PurgedBlocksPerTick = 64
	// manyEntries applied entries make a checkpoint due a minute after the last one, whatever
	// their size. A restart applies them again, and a few bytes may cause much work.
	manyEntries = 1000
	// diedShare makes a quarter of the bytes that died count like applied bytes, as far as more
	// died than was applied. So a purge frees its space at once, but a full stream that discards
	// old messages causes no extra checkpoints.
	diedShare = 4
	// While space is short, a checkpoint is due after shortBytes or shortTicks.
	shortBytes = 1 << 20
	shortTicks = tick.PerSecond
	// A surplus of heldFactor times Config.MaxBytes is more than the usual checkpoints leave. It was kept
	// for another member, and goes as soon as the horizon may move.
	heldFactor = 3
	// maxHorizonStep bounds the entries that the horizon passes with one checkpoint, because the loop
	// visits each. The log may have been kept for months.
	maxHorizonStep = 1 << 18
)

// Replica is the part of replica.Replica that a Checkpointer uses.
type Replica interface {
	LogFacts(index uint64) (protocol.Configuration, uint64, []protocol.Founding)
	Checkpoint(checkpoint *protocol.Checkpoint) (writeID uint64)
	Drop() (writeID uint64)
	Forget(index uint64)
}

// Config is what a Checkpointer needs.
type Config struct {
	Ticks   *tick.Counter
	Machine *machine.Machine // just restored from the newest checkpoint
	Store   *wal.Store
	Replica Replica
	// Horizon returns the index up to which no other member needs the log.
	Horizon func() uint64
	// Short reports whether space is so short that dead entries should go at once.
	Short      func() bool
	Background func(work, done func())

	MaxBytes    int           // of applied log between two checkpoints
	Interval    time.Duration // after which a quiet log gets a checkpoint too
	CaptureWork int           // for one tick, in about microseconds
}

// Checkpointer makes the checkpoints of one session.
type Checkpointer struct {
	cfg Config

	index uint64 // of the newest durable checkpoint
	count uint64 // checkpoints that became durable in this session
	// leftover is true if the store was opened with dead entries, which only a checkpoint drops, or
	// if the last checkpoint took the horizon only a part of the way, or after Request.
	leftover bool

	// These refer to the checkpoint that began last.
	pending uint64 // its index
	began   uint64 // tick
	live    int64  // bytes that were live then
	bytes   int    // applied since
	entries int    // applied since

	making  *protocol.Checkpoint // the checkpoint whose pages are captured or sorted; may be nil
	sorting bool
	writeID uint64 // of the checkpoint write in flight, or zero
	dropID  uint64 // of the write in flight that drops dead entries, or zero

	pins      int      // snapshot transfers, including those that wait
	waiting   []waiter // snapshot transfers that have not begun
	wantFresh bool     // they wait for a checkpoint that has not begun yet
}

// New continues from the checkpoint that the machine was restored from, as the process that made
// it would have: data that dies from now on counts, and dead entries leave the store.
func New(cfg Config) *Checkpointer {
	c := &Checkpointer{cfg: cfg, index: cfg.Machine.Applied(), leftover: cfg.Machine.HasDead()}
	_, c.live = cfg.Machine.Space()
	return c
}

// Index returns the index of the newest durable checkpoint.
func (c *Checkpointer) Index() uint64 { return c.index }

// Count returns the number of checkpoints that became durable in this session.
func (c *Checkpointer) Count() uint64 { return c.count }

// AppliedBytes returns the bytes applied since the last checkpoint began.
func (c *Checkpointer) AppliedBytes() int { return c.bytes }

// Capturing reports whether a checkpoint has begun and is not queued yet, and returns its horizon.
func (c *Checkpointer) Capturing() (horizon uint64, begun bool) {
	if c.making == nil {
		return 0, false
	}
	return c.making.Horizon, true
}

// Applied counts one applied entry of the given size.
func (c *Checkpointer) Applied(bytes int) {
	c.bytes += bytes
	c.entries++
}

// Request makes a checkpoint due, unless one is in progress.
func (c *Checkpointer) Request() { c.leftover = c.leftover || !c.busy() }

// Written records that every write up to id is durable.
func (c *Checkpointer) Written(id uint64) {
	wrote, dropped := c.writeID != 0 && id >= c.writeID, c.dropID != 0 && id >= c.dropID
	if wrote {
		c.writeID = 0
		c.index = c.pending
		c.count++
		c.cfg.Replica.Forget(c.index)
	}
	if dropped {
		c.dropID = 0
	}
	if wrote || dropped {
		c.startWaiters()
	}
}

// BeginIfDue accounts for a part of any purge, and begins a checkpoint if one is due.
func (c *Checkpointer) BeginIfDue() {
	if c.cfg.Machine.Bury(PurgedBlocksPerTick) && c.due() {
		c.begin()
	}
}

// Continue takes the next step of the checkpoint, of the waiting transfers and of dropping entries.
func (c *Checkpointer) Continue() {
	c.capture()
	c.startWaiters()
	// Dead entries go in portions. Dropping all of them at once would delay publishes.
	if c.dropID == 0 && c.writeID == 0 && c.mayDrop() {
		c.dropID = c.cfg.Replica.Drop()
	}
}

// Finish makes a whole checkpoint at the end of a session, or completes the one that has begun.
// It reports whether it has queued a write.
func (c *Checkpointer) Finish() bool {
	if c.sorting || c.writeID != 0 {
		return false
	}
	if c.making == nil {
		if c.pins > 0 || c.entries == 0 {
			return false
		}
		c.begin()
	}
	c.fill(c.cfg.Machine.Capture(math.MaxInt))
	c.queue()
	return true
}

// ReleaseMachine lets the garbage collector free the state machine of a closed session.
func (c *Checkpointer) ReleaseMachine() { c.cfg.Machine = nil }

func (c *Checkpointer) busy() bool { return c.making != nil || c.writeID != 0 }

func (c *Checkpointer) due() bool {
	if c.pins > 0 || c.busy() {
		return c.wantFresh && !c.busy()
	}
	if c.leftover {
		return true
	}
	pause := c.cfg.Ticks.Since(c.began)
	if c.cfg.Short() && (c.bytes >= shortBytes || pause >= shortTicks) {
		// Without new entries, a checkpoint may still drop entries that the last one had to keep.
		return c.entries > 0 || c.horizonMayMove()
	}
	if pause >= shortTicks && c.cfg.Machine.Surplus() >= heldFactor*int64(c.cfg.MaxBytes) && c.horizonMayMove() {
		return true
	}
	if c.entries == 0 {
		return false
	}
	_, live := c.cfg.Machine.Space()
	return int64(c.bytes)+max(0, c.live-live-int64(c.bytes))/diedShare >= ThresholdBytes(c.cfg.MaxBytes, c.cfg.Machine.LiveBytes()) ||
		c.entries >= manyEntries && pause >= tick.Count(time.Minute) || pause >= tick.Count(c.cfg.Interval)
}

func (c *Checkpointer) horizonMayMove() bool {
	return min(c.cfg.Horizon(), c.index) >= c.cfg.Store.First()
}

// ThresholdBytes returns how much log is applied between two checkpoints of a store with so many
// live bytes. Dead data stays in the file for that long. A small store can afford less of it, and
// its checkpoints are cheaper.
func ThresholdBytes(maxBytes int, live int64) int64 {
	return min(int64(maxBytes), int64(maxBytes)/3+live/24)
}

// mayDrop reports whether there are dead entries that no running snapshot transfer reads.
func (c *Checkpointer) mayDrop() bool {
	return c.pins == len(c.waiting) && len(c.cfg.Store.Dying()) > 0
}

// begin begins a checkpoint as of the newest applied entry. It fixes everything except the pages
// now, including the list of dead entries, because the pages refer to entries that die later.
func (c *Checkpointer) begin() {
	state := c.cfg.Machine
	index := state.Applied()
	before, allowed := c.cfg.Store.Meta().Horizon, min(c.cfg.Horizon(), c.index, index)
	horizon := min(max(allowed, before), before+maxHorizonStep)
	c.making = &protocol.Checkpoint{Index: index, Horizon: horizon, Stamp: state.Stamp()}
	c.making.Configuration, c.making.Epoch, c.making.Foundings = c.cfg.Replica.LogFacts(index)
	state.BeginCheckpoint()
	c.making.Dead = state.Dead(horizon)
	c.pending, c.wantFresh, c.leftover = index, false, horizon < allowed
	c.bytes, c.entries, c.began = 0, 0, c.cfg.Ticks.Now()
	_, c.live = state.Space()
}

// capture takes some pages. Once it has all, it sorts them in the background and queues the write.
func (c *Checkpointer) capture() {
	if c.making == nil || c.sorting {
		return
	}
	captured := c.cfg.Machine.Capture(c.cfg.CaptureWork)
	if captured == nil {
		return
	}
	c.sorting = true
	c.cfg.Background(func() { c.fill(captured) }, func() {
		c.sorting = false
		c.queue()
	})
}

func (c *Checkpointer) fill(captured *machine.Captured) {
	c.making.Puts, c.making.Deletes = captured.Pairs()
	slices.Sort(c.making.Dead)
}

func (c *Checkpointer) queue() {
	c.writeID = c.cfg.Replica.Checkpoint(c.making)
	c.making = nil
}
