package transfer

import (
	"strings"
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

// backingUp is a follower with one backup. The test ends its barriers and checkpoints.
type backingUp struct {
	*Backups
	SenderReplica
	Checkpoints
	log      *membertest.Log
	ticks    tick.Counter
	backup   Backup
	erasures erasures
	asked    int    // barriers
	pins     int    // of the checkpoint
	start    func() // of the pin that waits
	index    uint64 // that Ready got
	failure  error
}

func beginBackup(t *testing.T) *backingUp {
	b := &backingUp{log: membertest.NewLog(t, machine.Options{})}
	b.Backups = NewBackups(BackupsConfig{
		Ticks: &b.ticks, Store: b.log.Store, Replica: b, Checkpoints: b, Erasures: &b.erasures,
		Applied: b.log.Machine.Applied, Barrier: func(uint64) { b.asked++ },
	})
	b.backup = Backup{FinishesErasures: true, Ready: func(_ *wal.Export, index uint64) { b.index = index }, Failed: func(err error) { b.failure = err }}
	b.Begin(&b.backup)
	return b
}

func (b *backingUp) Raft() (replication.Status, bool) {
	return replication.Status{Open: true, Leader: protocol.Voter{Name: "n2"}}, true
}

func (b *backingUp) LogFacts(uint64) (protocol.Configuration, uint64, []protocol.Founding) {
	return protocol.Configuration{}, 1, nil
}

func (b *backingUp) Pin(_ string, start func()) { b.pins, b.start = b.pins+1, start }
func (b *backingUp) Unpin()                     { b.pins-- }
func (b *backingUp) CancelWaiting(string)       { b.pins-- }
func (b *backingUp) AppliedBytes() int          { return 1 << 30 }

func (b *backingUp) after(ticks uint64) {
	b.ticks.Advance(ticks)
	b.Tick()
}

func TestBackupWaitsForAFollowerThatCatchesUp(t *testing.T) {
	b := beginBackup(t)
	b.Barriered(b.backup.context, false)
	if b.after(1); b.asked != 2 {
		t.Fatalf("%d barriers after the first one failed", b.asked)
	}
	for _, name := range []string{"A", "B", "C"} {
		b.log.CreateStream(name)
		b.after(barrierTicks - 1)
	}
	if b.failure != nil || b.pins != 0 {
		t.Fatalf("before the barrier ends: %v, %d pins", b.failure, b.pins)
	}
	b.Barriered(b.backup.context, true)
	if b.start(); b.index != b.log.Index {
		t.Errorf("the backup ends at %d, and the applied log at %d: %v", b.index, b.log.Index, b.failure)
	}
}

func TestEveryEndOfABackupReleasesTheCheckpoint(t *testing.T) {
	for _, c := range []struct {
		name    string
		started bool
		end     func(*backingUp)
		failure string
	}{
		{"the reader leaves early", false, func(b *backingUp) { b.End(&b.backup) }, ""},
		{"the reader is done", true, func(b *backingUp) { b.End(&b.backup) }, ""},
		{"the disk hangs", false, func(b *backingUp) { b.after(checkpointTicks) }, "not written a checkpoint"},
		{"the disk fills", true, func(b *backingUp) { b.YieldToCheckpoint(-1<<20, 1<<20) }, "nearly full"},
		{"the session ends", true, func(b *backingUp) { b.Close() }, "stopping"},
	} {
		b := beginBackup(t)
		if b.Barriered(b.backup.context, true); c.started {
			b.start()
		}
		c.end(b)
		released := b.pins == 0
		b.End(&b.backup)
		if !released || b.pins != 0 || (b.failure == nil) != (c.failure == "") || b.failure != nil && !strings.Contains(b.failure.Error(), c.failure) {
			t.Errorf("%s: %d pins, failure %v", c.name, b.pins, b.failure)
		}
	}
}

type erasures struct {
	count, finished   uint64
	isHeld, isHurried bool
}

func (e *erasures) Progress() (count, finished uint64) { return e.count, e.finished }
func (e *erasures) Hurry()                             { e.isHurried = true }
func (e *erasures) IsHeld() bool                       { return e.isHeld }

func TestBackupWaitsOnlyForEarlierErasuresThatCanFinish(t *testing.T) {
	for name, end := range map[string]func(*backingUp){
		"they finish":            func(b *backingUp) { b.erasures.count, b.erasures.finished = 9, 2 },
		"a member is absent":     func(b *backingUp) { b.erasures.isHeld = true },
		"they take far too long": func(b *backingUp) { b.ticks.Advance(erasureTicks) },
	} {
		b := beginBackup(t)
		b.erasures.count = 2
		b.Barriered(b.backup.context, true)
		if b.after(barrierTicks); b.pins > 0 || !b.erasures.isHurried {
			t.Errorf("%s: the backup has not waited", name)
		}
		end(b)
		if b.after(1); b.pins != 1 || b.failure != nil {
			t.Errorf("%s: the backup has %d pins, and the error %v", name, b.pins, b.failure)
		}
	}
}
