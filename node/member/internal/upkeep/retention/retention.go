// Package retention decides how much of the log a member keeps for other members.
//
// Every member keeps the log from the last known position of each voter on (positions.go). So a member
// that was away catches up in place, whoever leads by then. Only the surplus counts as the cost: the
// bytes that would otherwise be dropped or compacted. The member that is furthest behind is given up
// when the surplus reaches Config.MaxBytes or half of the free space, and all are when space is short.
// Positions are not stored. After a start, a voter is assumed to need everything above the horizon.
//
// A leader keeps more (holds.go). It keeps the log for a follower that catches up, and for a member
// that is installing a snapshot. Otherwise, under load, such a member finds that the log has moved past
// it and needs another snapshot. A hold after a snapshot is bounded by time and by half of the free
// space. A follower that is linked but takes nothing costs no more than an absent one. A follower that
// takes less than comes in costs at most half of the free space. These holds end with the leader's term.
package retention

import (
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/replication"
)

// Replica is the part of replica.Replica that a Policy uses.
type Replica interface {
	Raft() (status replication.Status, holding bool)
	Self() protocol.Voter
	Progress() []replication.Progress
	Horizon(giveUp func(store protocol.Voter) bool, awaits func(name string) bool) uint64
}

// Space is the part of space.Monitor that a Policy uses.
type Space interface {
	Short() bool
	NeedsCheckpoints() bool
	Retainable() (bytes int64)
}

// Config is what a Policy needs.
type Config struct {
	Peers    *frame.Peers
	Ticks    *tick.Counter
	Replica  Replica
	Space    Space
	Linked   func() []string // the linked members, sorted
	First    func() uint64   // wal.Store.First
	Surplus  func() int64    // machine.Machine.Surplus
	MaxBytes int64           // of surplus that is kept for a member which takes none
	// Archives returns, for each archive, the index above which it needs the log. Zero: it may need all that is
	// left. An archive counts like an absent member. It may be nil.
	Archives func() []uint64
}

// Policy holds the log for other members, for one session.
type Policy struct {
	cfg   Config
	holds holds

	positions       map[string]position // of the other members
	reported        map[string]position // of this member, as each link last took it
	unreportedBytes int64               // applied since the last report
}

// New returns a Policy without holds.
func New(cfg Config) *Policy {
	return &Policy{cfg: cfg, positions: make(map[string]position), reported: make(map[string]position)}
}

// Applied counts the bytes of an applied entry.
func (p *Policy) Applied(bytes int) {
	p.holds.bytes += int64(bytes)
	p.unreportedBytes += int64(bytes)
}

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
	bound := p.cfg.Replica.Horizon(p.givesUp, func(string) bool { return false }) // absent members count by their positions
	return min(bound, p.positionBound(&status, progress), p.holds.snapshotBound(now, p.cfg.Space.Retainable()))
}

// givesUp reports whether a follower is treated like an absent member.
func (p *Policy) givesUp(store protocol.Voter) bool {
	f, watched := p.holds.followers[store]
	return watched && (p.standsStill(&f) || p.fallsBehind(&f))
}

// standsStill reports whether a follower takes nothing, because its disk is full or hangs, and this
// member is short of space or the log has grown by the limit since.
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
