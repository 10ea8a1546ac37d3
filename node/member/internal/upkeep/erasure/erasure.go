// Package erasure makes the entries of erased messages leave this member's store soon, and knows when they have left.
//
// The leader's compaction first moves the live messages out of these entries. Each member then needs a checkpoint that
// knows of their death, a horizon at or above them, and their drop. That takes up to two checkpoints, so one pass serves all
// erasures so far, and passes are a minute apart. A backup does not wait for these pauses; see [Eraser.Hurry].
//
// An erasure never makes a member give up the log that it keeps for an absent member or an archive. A client that asks
// for an erasure with every delete would otherwise turn each short absence into a snapshot transfer.
package erasure

import (
	"holdfast/node/member/internal/tick"
)

const (
	// pauseTicks is the time between the beginnings of two passes.
	pauseTicks = 60 * tick.PerSecond
	// lookTicks is the time between two searches for finished compactions, and between two requests to the leader.
	lookTicks = tick.PerSecond / 2
	// heldTicks is more than a member or an archive that keeps up needs to take an entry.
	heldTicks = 30 * tick.PerSecond
)

// Machine is the part of machine.Machine that an Eraser uses.
type Machine interface {
	Applied() uint64
	Erasures() (count, highestEntry uint64)
	SweepErasures() (dead uint64)
}

// Store is the part of wal.Store that an Eraser uses.
type Store interface {
	First() uint64
	Dying() []uint64
}

// Checkpoints is the part of checkpoint.Checkpointer that an Eraser uses.
type Checkpoints interface {
	Index() uint64
	Count() uint64
	Request()
}

// Config is what an Eraser needs.
type Config struct {
	Ticks       *tick.Counter
	Machine     Machine
	Store       Store
	Checkpoints Checkpoints
	// Horizon returns the index up to which no other member needs the log.
	Horizon func() uint64
	// HurryLeader makes the leader's compaction skip its pause.
	HurryLeader func()
}

// Eraser finishes the erasures of one session.
type Eraser struct {
	cfg       Config
	finished  uint64 // the number up to which the store lacks all erased messages
	pass      *pass  // nil between passes
	nextTick  uint64 // at which a pass may begin
	isHurried bool
}

// pass drops the entries that were dead at its beginning.
type pass struct {
	dead      uint64 // the number of the last erasure that it finishes
	applied   uint64 // the log's index at its beginning
	highest   uint64 // entry that it must drop
	beganTick uint64
}

// New returns an Eraser that knows of no finished erasure. Its first pass finds them.
func New(cfg Config) *Eraser { return &Eraser{cfg: cfg} }

// Progress returns the number of the last erasure, and the number up to which the store lacks all erased messages.
func (e *Eraser) Progress() (count, finished uint64) {
	count, _ = e.cfg.Machine.Erasures()
	return count, e.finished
}

// Hurry skips the next pause, here and at the leader. A caller that waits repeats it on every tick.
func (e *Eraser) Hurry() { e.isHurried = true }

// IsHeld reports whether an absent member or an archive still needs the entries.
func (e *Eraser) IsHeld() bool {
	return e.pass != nil && e.cfg.Ticks.Since(e.pass.beganTick) >= heldTicks && e.cfg.Horizon() < e.pass.highest
}

// ReleaseMachine lets the garbage collector free the state machine of a closed session.
func (e *Eraser) ReleaseMachine() { e.cfg.Machine = nil }

// Tick takes the next step.
func (e *Eraser) Tick() {
	if e.pass == nil && e.cfg.Ticks.Every(lookTicks) {
		e.beginIfDue()
	}
	if e.pass != nil {
		e.advance()
	}
}

func (e *Eraser) beginIfDue() {
	now, isHurried := e.cfg.Ticks.Now(), e.isHurried
	e.isHurried = false
	count, highest := e.cfg.Machine.Erasures()
	if count == e.finished || (now < e.nextTick && !isHurried) {
		return
	}
	dead := e.cfg.Machine.SweepErasures()
	if dead < count && isHurried {
		e.cfg.HurryLeader()
	}
	if dead > e.finished {
		e.pass = &pass{dead: dead, applied: e.cfg.Machine.Applied(), highest: highest, beganTick: now}
		e.nextTick = now + pauseTicks
	}
}

func (e *Eraser) advance() {
	switch {
	// After a start, only a checkpoint tells the store which of its entries are dead.
	case e.cfg.Checkpoints.Index() < e.pass.applied || e.cfg.Checkpoints.Count() == 0:
		e.cfg.Checkpoints.Request()
	case e.cfg.Store.First() <= e.pass.highest:
		if e.cfg.Ticks.Every(lookTicks) && e.cfg.Horizon() >= e.pass.highest {
			e.cfg.Checkpoints.Request()
		}
	case len(e.cfg.Store.Dying()) == 0:
		// A move that was in flight may have copied an erased message since.
		e.finished = max(e.finished, min(e.pass.dead, e.cfg.Machine.SweepErasures()))
		e.pass = nil
	}
}
