// Package compaction frees log entries that are mostly dead. The leader proposes their live
// messages again, and the next checkpoint then drops the old entries. The state machine chooses the
// entries and the time (machine.Rewrite).
//
// A round of compaction has small steps, at most one in a call of Tick. The session calls it on every
// tick, and more often while the log grows fast. A step is read only after the step before it has been
// applied, so compaction never slows a slow log by more than one step.
//
// On a nearly full disk, a round moves only as much as fits, and frees smaller shares of dead data
// (machine.Machine.BeginReclaim).
//
// A round of another kind empties the entries that have an erased message (machine.Machine.BeginErasure). Some clients ask
// for an erasure with every delete, so a pause after each such round bounds the wear of the disks.
package compaction

import (
	"errors"
	"fmt"
	"log/slog"

	"holdfast/node/machine"
	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

const (
	// A step carries one stepShare-th of the bytes that are left to move, so that compaction
	// catches up with any rate of publishes. The smallest step is a large entry, which the store
	// writes only once. The largest is the size of a front end's batch.
	minStepBytes = 96 << 10
	maxStepBytes = 512 << 10
	stepShare    = 24
	// reclaimStepBytes is the step on a nearly full disk. The unused end of its last block is small
	// beside the sixteenth that it frees.
	reclaimStepBytes = 256 << 10
	// reclaimTicks is the pause between two searches for space on such a disk.
	reclaimTicks = tick.PerSecond / 2
	// After a round for erasures, the next one waits for erasureTicks, or for that long for each erasureBytes that the round
	// has moved. So erasures write about 1.5 GB a day at most, while fewer than maxMarkedEntries wait.
	erasureTicks = 60 * tick.PerSecond
	erasureBytes = 1 << 20
	// maxMarkedEntries end that pause, because they take RAM and enlarge each checkpoint.
	maxMarkedEntries = 1 << 16
	// stepRows bounds the index rows that a step reads and changes.
	stepRows = 32 << 10
	// readsPerTransaction is the number of messages that one transaction reads.
	readsPerTransaction = 64
)

// Host is the session that a Compactor works for.
type Host interface {
	// LeadTerm returns the term in which this member served last. Steady is true while it
	// serves, and is neither stopping nor handing off the leadership.
	LeadTerm() (term uint64, steady bool)
	Propose(data []byte) (index uint64, err error)
	Background(work, done func())
	StoreFailed(err error)
}

// Checkpoints is the part of checkpoint.Checkpointer that a Compactor uses.
type Checkpoints interface {
	Count() uint64
	Pinned() bool
}

// Config is what a Compactor needs.
type Config struct {
	Host        Host
	Ticks       *tick.Counter
	Logger      *slog.Logger
	Machine     *machine.Machine
	Store       *wal.Store
	Checkpoints Checkpoints
	// Headroom returns the bytes that this member and a majority have beyond the reserve, and
	// the size of the reserve.
	Headroom func() (spare, reserve int64)
	// Refusing reports whether publishes are refused for lack of space.
	Refusing func() bool
	// SlackBytes is how much the log may exceed its share of the live data before a round begins.
	SlackBytes int64
}

// Compactor compacts the log while its session leads.
type Compactor struct {
	cfg Config
	progress
	nextErasure uint64 // the tick at which a round for erasures may begin
}

// progress is reset whenever the leadership changes.
type progress struct {
	term  uint64
	round *machine.Rewrite // nil between rounds
	last  *machine.Rewrite // the round that ended last
	// awaited is the number of checkpoints that must exist before the next round begins. It is
	// one more than at the end of the last round, because only a checkpoint drops entries. The
	// first round waits for none, so that a restart does not hold up a compaction.
	awaited uint64
	// freeing replaces awaited on a nearly full disk, and is one more than at the last step. A log
	// that refuses publishes may get no checkpoint after the end of a round.
	freeing  uint64
	reclaims bool   // the round began on a nearly full disk
	erases   bool   // the round is for erasures
	reading  bool   // a step is being read
	index    uint64 // of the step that was proposed last
	found    bool   // the round has found all messages; its last step may be in flight

	began    uint64 // tick
	messages int
	bytes    int64
}

// New returns a Compactor that is between rounds.
func New(cfg Config) *Compactor { return &Compactor{cfg: cfg} }

// HurryErasures ends the pause before the next round for erasures.
func (c *Compactor) HurryErasures() { c.nextErasure = 0 }

// Tick begins the next step if there is work.
func (c *Compactor) Tick() {
	if c.reading {
		return
	}
	if term, steady := c.cfg.Host.LeadTerm(); !steady || c.term != term {
		c.progress = progress{term: term}
		return
	}
	// During a snapshot transfer no entry leaves the file.
	if c.cfg.Checkpoints.Pinned() || c.cfg.Machine.Applied() < c.index {
		return
	}
	spare, reserve := c.cfg.Headroom()
	switch {
	case c.round == nil:
		if c.beginRound(spare, reserve); c.round == nil {
			return
		}
	case c.found, !c.reclaims && spare < reserve: // a usual round may need more space than is left
		c.endRound()
		return
	case usableBytes(spare, reserve) < 0:
		return
	}
	step := reclaimStepBytes
	if !c.reclaims {
		step = stepBytes(c.cfg.Machine.Excess())
	}
	var found []machine.Moved
	found, c.found = c.cfg.Machine.Sparse(c.round, nil, step, stepRows)
	if c.messages += len(found); len(found) > 0 {
		c.move(found)
	}
}

// beginRound begins a round if one is due.
func (c *Compactor) beginRound(spare, reserve int64) {
	c.reclaims = spare < reserve
	if !c.reclaims && c.isErasureDue() {
		c.round = c.cfg.Machine.BeginErasure()
	}
	c.erases = c.round != nil
	switch {
	case c.erases:
	case !c.reclaims && c.cfg.Checkpoints.Count() >= c.awaited:
		c.round = c.cfg.Machine.BeginRewrite(c.cfg.SlackBytes, c.cfg.Store.PairBytes())
	case c.reclaims && c.cfg.Ticks.Every(reclaimTicks):
		if budget := c.reclaimBytes(spare, reserve); budget > 0 {
			c.round = c.cfg.Machine.BeginReclaim(budget, c.last, c.bytes)
		}
	}
	if c.round != nil {
		c.began, c.messages, c.bytes, c.found = c.cfg.Ticks.Now(), 0, 0, false
	}
}

func (c *Compactor) isErasureDue() bool {
	return c.cfg.Ticks.Now() >= c.nextErasure || c.cfg.Machine.MarkedEntries() >= maxMarkedEntries && c.cfg.Ticks.Every(erasureTicks)
}

// endRound ends a round whose steps have all been applied.
func (c *Compactor) endRound() {
	c.last, c.round, c.awaited = c.round, nil, c.cfg.Checkpoints.Count()+1
	if c.erases {
		c.nextErasure = c.cfg.Ticks.Now() + uint64(max(c.bytes, erasureBytes))*erasureTicks/erasureBytes
	}
	if c.messages > 0 {
		stored, live := c.cfg.Machine.Space()
		c.cfg.Logger.Info("log compacted", "messages", c.messages, "bytes", c.bytes,
			"took", tick.Duration(c.cfg.Ticks.Since(c.began)), "log_bytes", stored, "live_bytes", live)
	}
}

// reclaimBytes returns how much a round may move on a nearly full disk.
func (c *Compactor) reclaimBytes(spare, reserve int64) int64 {
	switch {
	case spare > reserve/4: // checkpoints are still rare, so the round waits for none
		return min(spare/2, reserve/4) // publishers may take all spare space before the round ends
	case c.cfg.Checkpoints.Count() < c.freeing:
		return 0
	case c.cfg.Refusing():
		return usableBytes(spare, reserve) / 2
	}
	return reserve / 8 // more would cause a refusal
}

// usableBytes returns the free space that compaction may take. It leaves three eighths of the reserve
// to deletes and checkpoints.
func usableBytes(spare, reserve int64) int64 { return spare + reserve*5/8 }

// stepBytes returns the size of a step while excess bytes are left to move.
func stepBytes(excess int64) int {
	return int(min(max(excess/stepShare, minStepBytes), maxStepBytes))
}

// move reads messages in the background and then proposes them again.
func (c *Compactor) move(found []machine.Moved) {
	var batch machine.Batch
	var failure error
	batch.BeginMove()
	empty := len(batch.Bytes())
	c.reading = true
	c.cfg.Host.Background(func() {
		for len(found) > 0 && failure == nil {
			some := found[:min(readsPerTransaction, len(found))]
			failure = c.cfg.Store.View(func(reader *wal.Reader) error { return appendMoves(&batch, reader, some) })
			found = found[len(some):]
		}
	}, func() {
		c.reading = false
		switch term, steady := c.cfg.Host.LeadTerm(); {
		case failure != nil:
			c.cfg.Host.StoreFailed(fmt.Errorf("read messages for compaction: %w", failure))
		case steady && term == c.term && len(batch.Bytes()) > empty:
			data := batch.Bytes()
			if index, err := c.cfg.Host.Propose(data); err == nil {
				c.index, c.freeing = index, c.cfg.Checkpoints.Count()+1
				c.bytes += int64(len(data))
			}
		}
	})
}

// appendMoves adds messages to a batch. It skips a message whose entry has left the log in the
// meantime, because that message is dead. It also skips a message in a hole, which stays live where it is.
func appendMoves(batch *machine.Batch, reader *wal.Reader, found []machine.Moved) error {
	var raw []byte
	for i := range found {
		m := &found[i]
		var err error
		raw, err = reader.Read(raw[:0], m.Index, m.Offset, m.Size)
		switch _, hole := errors.AsType[*wal.HoleError](err); {
		case hole, errors.Is(err, wal.ErrNotPresent):
		case err != nil:
			return fmt.Errorf("message at %d+%d: %w", m.Index, m.Offset, err)
		default:
			batch.Move(m, raw)
		}
	}
	return nil
}
