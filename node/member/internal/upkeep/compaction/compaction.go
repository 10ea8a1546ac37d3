// Package compaction frees log entries that are mostly dead. The leader proposes their live
// messages again, and the next checkpoint then drops the old entries. The state machine chooses the
// entries and the time (machine.Rewrite).
//
// A round of compaction has small steps, at most one in a tick. A step is read only after the step
// before it has been applied, so compaction never slows a slow log by more than one step.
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
	// shortStepBytes is the step of a store that has hardly any free space.
	shortStepBytes = 32 << 10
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
	// SlackBytes is how much the log may exceed its share of the live data before a round begins.
	SlackBytes int64
}

// Compactor compacts the log while its session leads.
type Compactor struct {
	cfg Config
	progress
}

// progress is reset whenever the leadership changes.
type progress struct {
	term  uint64
	round *machine.Rewrite // nil between rounds
	// awaited is the number of checkpoints that must exist before the next round begins. It is
	// one more than at the end of the last round, because only a checkpoint drops entries. The
	// first round waits for none, so that a restart does not hold up a compaction.
	awaited uint64
	reading bool   // a step is being read
	index   uint64 // of the step that was proposed last
	found   bool   // the round has found all messages; its last step may be in flight

	began    uint64 // tick
	messages int
	bytes    int64
}

// New returns a Compactor that is between rounds.
func New(cfg Config) *Compactor { return &Compactor{cfg: cfg} }

// Tick begins the next step if there is work.
func (c *Compactor) Tick() {
	if c.reading {
		return
	}
	if term, steady := c.cfg.Host.LeadTerm(); !steady || c.term != term {
		c.progress = progress{term: term}
		return
	}
	step := c.nextStepBytes()
	if step == 0 || c.cfg.Machine.Applied() < c.index {
		return
	}
	switch {
	case c.round != nil && c.found:
		c.endRound()
		return
	case c.round == nil && c.cfg.Checkpoints.Count() < c.awaited:
		return
	case c.round == nil:
		if c.round = c.cfg.Machine.BeginRewrite(c.cfg.SlackBytes, c.cfg.Store.PairBytes()); c.round == nil {
			return
		}
		c.began, c.messages, c.bytes, c.found = c.cfg.Ticks.Now(), 0, 0, false
	}
	var found []machine.Moved
	found, c.found = c.cfg.Machine.Sparse(c.round, nil, step, stepRows)
	if c.messages += len(found); len(found) > 0 {
		c.move(found)
	}
}

// endRound ends a round whose steps have all been applied.
func (c *Compactor) endRound() {
	c.round, c.awaited = nil, c.cfg.Checkpoints.Count()+1
	if c.messages > 0 {
		stored, live := c.cfg.Machine.Space()
		c.cfg.Logger.Info("log compacted", "messages", c.messages, "bytes", c.bytes,
			"took", tick.Duration(c.cfg.Ticks.Since(c.began)), "log_bytes", stored, "live_bytes", live)
	}
}

// nextStepBytes returns the size of the next step, or 0 if there must be none. During a snapshot
// transfer no entry leaves the file. A nearly full disk takes small steps, which soon free more.
func (c *Compactor) nextStepBytes() int {
	spare, reserve := c.cfg.Headroom()
	switch {
	case c.cfg.Checkpoints.Pinned() || spare < -reserve/4:
		return 0
	case spare < reserve:
		return shortStepBytes
	}
	return stepBytes(c.cfg.Machine.Excess())
}

// stepBytes returns the size of a step while excess bytes are left to move.
func stepBytes(excess int64) int {
	return int(min(max(excess/stepShare, minStepBytes), maxStepBytes))
}

// move reads messages in the background and then proposes them again.
func (c *Compactor) move(found []machine.Moved) {
	var batch machine.Batch
	var failure error
	c.reading = true
	c.cfg.Host.Background(func() {
		batch.BeginMove()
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
		case steady && term == c.term:
			data := batch.Bytes()
			if index, err := c.cfg.Host.Propose(data); err == nil {
				c.index = index
				c.bytes += int64(len(data))
			}
		}
	})
}

// appendMoves adds messages to a batch. It skips a message whose entry has left the log in the
// meantime, because that message is dead.
func appendMoves(batch *machine.Batch, reader *wal.Reader, found []machine.Moved) error {
	var raw []byte
	for i := range found {
		m := &found[i]
		var err error
		raw, err = reader.Read(raw[:0], m.Index, m.Offset, m.Size)
		switch {
		case errors.Is(err, wal.ErrNotPresent):
		case err != nil:
			return fmt.Errorf("message at %d+%d: %w", m.Index, m.Offset, err)
		default:
			batch.Move(m, raw)
		}
	}
	return nil
}
