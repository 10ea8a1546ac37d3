package transfer

import (
	"errors"
	"fmt"
	"slices"

	"holdfast/node/member/internal/tick"
	"holdfast/wal"
)

const (
	// BackupContexts is the lowest context of a backup's read barrier. The contexts of the front
	// ends are far below it.
	BackupContexts = 1 << 62
	// maxBackups bounds the backups that a member runs at once.
	maxBackups = 4
	// barrierTicks is how long a backup waits for its barrier while the member applies nothing.
	barrierTicks = 10 * tick.PerSecond
	// erasureTicks is how long a backup waits for erasures. It then goes on, because a backup matters more.
	erasureTicks = 90 * tick.PerSecond
	// checkpointTicks is how long a backup waits for its checkpoint.
	checkpointTicks = 120 * tick.PerSecond
)

// Erasures is the part of erasure.Eraser that Backups uses.
type Erasures interface {
	Progress() (count, finished uint64)
	Hurry()
	IsHeld() bool
}

// BackupsConfig is what Backups needs.
type BackupsConfig struct {
	Ticks       *tick.Counter
	Store       *wal.Store
	Replica     SenderReplica
	Checkpoints Checkpoints
	Erasures    Erasures
	// Applied returns the index of the newest applied entry.
	Applied func() uint64
	// Barrier begins a read barrier. Backups.Barriered ends it.
	Barrier func(context uint64)
}

// Backups prepares snapshots for backups, on any member. A backup waits for a read barrier, so that
// it holds everything that was acknowledged before it began. Then it pins a checkpoint, and ends at
// the newest applied entry. Its owner reads the chunks, outside the loop.
type Backups struct {
	cfg     BackupsConfig
	running []*Backup
	last    uint64 // the context of the newest backup
}

// Backup is one backup. Its owner sets the callbacks, which run on the loop and must not block.
type Backup struct {
	// Ready gets the snapshot and its last index. One other goroutine may read the export.
	Ready func(export *wal.Export, index uint64)
	// Failed says why the member has given the backup up, before or after Ready.
	Failed func(cause error)
	// FinishesErasures makes the backup wait until the store lacks the messages that were erased before it began.
	FinishesErasures bool
	// Erasures is set before Ready.
	Erasures ErasureCounts

	context  uint64
	step     backupStep
	deadline uint64 // tick
	applied  uint64 // as of the last tick
}

// ErasureCounts says which erased messages a snapshot may have.
type ErasureCounts struct {
	Due      uint64 // the erasures that the backup has waited for
	Finished uint64 // the snapshot lacks the messages of so many
	All      uint64 // as of its last entry
}

type backupStep uint8

const (
	needsBarrier backupStep = iota
	awaitsBarrier
	awaitsErasures
	awaitsCheckpoint
	isRead
)

// NewBackups returns an empty set of backups.
func NewBackups(cfg BackupsConfig) *Backups { return &Backups{cfg: cfg, last: BackupContexts} }

// Begin begins a backup. The owner calls End for it in any case.
func (s *Backups) Begin(b *Backup) {
	if len(s.running) >= maxBackups {
		b.Failed(fmt.Errorf("%d backups are already running on this node; wait for one of them to end", maxBackups))
		return
	}
	s.last++
	b.context, b.deadline = s.last, s.cfg.Ticks.Now()+barrierTicks
	s.running = append(s.running, b)
	s.ask(b)
}

// End allows checkpoints again. It ignores a backup that has ended or belongs to another session.
func (s *Backups) End(b *Backup) {
	i := slices.Index(s.running, b)
	if i < 0 {
		return
	}
	s.running = slices.Delete(s.running, i, i+1)
	switch b.step {
	case awaitsCheckpoint:
		s.cfg.Checkpoints.CancelWaiting(b.pinName())
	case isRead:
		s.cfg.Checkpoints.Unpin()
	}
}

// pinName has a space, so it is no member's name.
func (b *Backup) pinName() string { return fmt.Sprint("backup ", b.context) }

func (s *Backups) fail(b *Backup, cause error) {
	s.End(b)
	b.Failed(cause)
}

// ask requests a barrier. A lineage that takes no writes yet proves nothing, because another
// lineage may exist beside it and take writes.
func (s *Backups) ask(b *Backup) {
	if status, holding := s.cfg.Replica.Raft(); holding && status.Open && status.Leader.Name != "" {
		b.step = awaitsBarrier
		s.cfg.Barrier(b.context)
	}
}

// Barriered ends a barrier. The next tick asks again for one that failed.
func (s *Backups) Barriered(context uint64, ok bool) {
	i := slices.IndexFunc(s.running, func(b *Backup) bool { return b.context == context })
	if i < 0 {
		return
	}
	b := s.running[i]
	if !ok {
		b.step = needsBarrier
		return
	}
	if b.FinishesErasures {
		b.Erasures.Due, _ = s.cfg.Erasures.Progress()
	}
	b.step, b.deadline = awaitsErasures, s.cfg.Ticks.Now()+erasureTicks
	s.pinAfterErasures(b)
}

// pinAfterErasures pins the checkpoint once the wait for erasures is over. No entry could leave the store after that.
func (s *Backups) pinAfterErasures(b *Backup) {
	if _, finished := s.cfg.Erasures.Progress(); finished < b.Erasures.Due && !s.cfg.Erasures.IsHeld() && s.cfg.Ticks.Now() < b.deadline {
		s.cfg.Erasures.Hurry()
		return
	}
	b.step, b.deadline = awaitsCheckpoint, s.cfg.Ticks.Now()+checkpointTicks
	s.cfg.Checkpoints.Pin(b.pinName(), func() { s.export(b) })
}

// export ends the snapshot at the newest applied entry, which is released and on this disk.
func (s *Backups) export(b *Backup) {
	b.step = isRead
	end := wal.Extent{Last: s.cfg.Applied()}
	end.Configuration, end.Epoch, end.Foundings = s.cfg.Replica.LogFacts(end.Last)
	export, err := s.cfg.Store.Export(end)
	if err != nil {
		s.fail(b, err)
		return
	}
	b.Erasures.All, b.Erasures.Finished = s.cfg.Erasures.Progress()
	b.Ready(export, end.Last)
}

// Tick repeats failed barriers, and gives up the backups that have waited for too long.
func (s *Backups) Tick() {
	now := s.cfg.Ticks.Now()
	for _, b := range slices.Clone(s.running) {
		if applied := s.cfg.Applied(); b.step == awaitsBarrier && applied != b.applied { // it is catching up
			b.applied, b.deadline = applied, now+barrierTicks
		}
		switch {
		case b.step == isRead:
		case b.step == awaitsErasures:
			s.pinAfterErasures(b)
		case b.step == awaitsCheckpoint && now >= b.deadline:
			s.fail(b, fmt.Errorf("its disk has not written a checkpoint for %s; `holdfast status` shows why", tick.Duration(checkpointTicks)))
		case now >= b.deadline:
			s.fail(b, fmt.Errorf("for %s no leader has confirmed that this member has all acknowledged data; `holdfast status` shows why; take the backup on a member that serves", tick.Duration(barrierTicks)))
		case b.step == needsBarrier:
			s.ask(b)
		}
	}
}

// YieldToCheckpoint gives up all backups when Sender.YieldToCheckpoint stops the transfers.
func (s *Backups) YieldToCheckpoint(spare, reserve int64) {
	if needsCheckpoint(s.cfg.Checkpoints, spare, reserve) {
		s.failAll(errors.New("its disk is nearly full, and a running backup keeps space from being freed; free some space, or take the backup on another member"))
	}
}

// Close gives up all backups at the end of a session.
func (s *Backups) Close() {
	s.failAll(errors.New("the node is stopping or replacing its store; try again, or take the backup on another member"))
}

func (s *Backups) failAll(cause error) {
	for len(s.running) > 0 {
		s.fail(s.running[0], cause)
	}
}
