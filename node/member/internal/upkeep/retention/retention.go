// Package retention decides how much of the log a leader keeps for other members.
//
// Two kinds of members cannot report their position: a member that is installing a snapshot, and a
// member that is restarting. The leader holds whole entries for them. Otherwise, under load, such
// a member finds that the log has moved past it and needs a snapshot. That repeats for ever if
// opening a large store takes longer than the log needs to move on.
//
// Every hold is bounded, so that a member which does not come back costs little. A hold after a
// snapshot is bounded by time, a hold for an absent member by the growth of the log, and both by
// half of the disk's free space. A follower that is linked but takes nothing costs no more than an
// absent one. A follower that takes less than comes in costs at most half of the free space.
// All holds end with the leader's term.
package retention

import (
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/replication"
)

// Replica is the part of replica.Replica that a Policy uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	Progress() []replication.Progress
	Horizon(giveUp func(store protocol.Voter) bool, awaits func(name string) bool) uint64
}

// Space is the part of space.Monitor that a Policy uses.
type Space interface {
	Short() bool
	Retainable() (bytes int64)
}

// Config is what a Policy needs.
type Config struct {
	Ticks    *tick.Counter
	Replica  Replica
	Space    Space
	MaxBytes int64 // of log that is kept for a member which takes none
}

// Policy holds the log for other members, for one session.
type Policy struct {
	cfg   Config
	holds holds
}

// New returns a Policy without holds.
func New(cfg Config) *Policy { return &Policy{cfg: cfg} }

// Applied counts the bytes of an applied entry.
func (p *Policy) Applied(bytes int) { p.holds.bytes += int64(bytes) }

// AppliedBytes returns the bytes applied so far. The count restarts when the Policy sees a new term.
func (p *Policy) AppliedBytes() int64 { return p.holds.bytes }

// SnapshotSent holds the log behind the index last, for a member that has received a snapshot.
func (p *Policy) SnapshotSent(to string, last, tookTicks uint64) {
	status, _ := p.cfg.Replica.Raft()
	p.holds.lead(status.Term)
	p.holds.sent(to, last, p.cfg.Ticks.Now(), tookTicks)
}

// WatchFollowers samples the followers' progress. A leader calls it several times a second.
func (p *Policy) WatchFollowers() {
	status, _ := p.cfg.Replica.Raft()
	p.holds.lead(status.Term)
	for _, progress := range p.cfg.Replica.Progress() {
		p.holds.watch(&progress, status.Release, p.cfg.Ticks.Now())
	}
}

// Horizon returns the index up to which entries may be dropped.
func (p *Policy) Horizon() uint64 {
	status, _ := p.cfg.Replica.Raft()
	p.holds.lead(status.Term)
	progress, now := p.cfg.Replica.Progress(), p.cfg.Ticks.Now()
	for i := range progress {
		p.holds.heard(&progress[i])
		p.holds.watch(&progress[i], status.Release, now) // it may have installed a snapshot since the last sample
	}
	bound := p.cfg.Replica.Horizon(p.givesUp, func(name string) bool { return p.holds.awaits(name, p.limitBytes()) })
	return min(bound, p.holds.snapshotBound(now, p.cfg.Space.Retainable()))
}

// givesUp reports whether the log is no longer kept for a follower, which then needs a snapshot.
func (p *Policy) givesUp(store protocol.Voter) bool {
	f, watched := p.holds.followers[store]
	return watched && (p.standsStill(&f) || p.fallsBehind(&f))
}

// standsStill reports whether a follower takes nothing, because its disk is full or hangs, and this
// member is short of space or has kept as much for it as for an absent member.
func (p *Policy) standsStill(f *follower) bool {
	return p.cfg.Ticks.Since(f.moved.tick) >= standstill && (p.cfg.Space.Short() || p.holds.bytes-f.moved.bytes >= p.limitBytes())
}

// fallsBehind reports whether a follower takes less than comes in, and the log has grown by half of
// the free space before the follower reached its mark. A follower that catches up is never given
// up, however much it lacks.
func (p *Policy) fallsBehind(f *follower) bool {
	return p.cfg.Ticks.Since(f.mark.tick) >= standstill && f.moved.lag() > f.mark.lag() && p.holds.bytes-f.mark.bytes >= p.cfg.Space.Retainable()
}

// limitBytes returns how much log is kept for a member that takes none.
func (p *Policy) limitBytes() int64 { return min(p.cfg.MaxBytes, p.cfg.Space.Retainable()) }
