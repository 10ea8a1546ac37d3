package retention

import (
	"encoding/binary"
	"math"
	"slices"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/replication"
)

const (
	// A member reports a new position after reportTicks. Under load it reports after every
	// reportShare-th of Config.MaxBytes, so that an old report does not hold up the others' checkpoints.
	reportTicks = tick.PerSecond / 2
	reportShare = 256
)

// position is the index up to which a store durably has the committed log.
type position struct {
	store protocol.StoreID
	index uint64
}

// encode returns the body of a frame.Position.
func (at position) encode() []byte {
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, uint64(at.store)), at.index)
}

// Receive takes the body of a frame.Position.
func (p *Policy) Receive(from string, body []byte) error {
	r := protocol.Reader{Rest: body}
	at := position{store: protocol.StoreID(r.Uint64()), index: r.Uint64()}
	if err := r.Done("log position"); err != nil {
		return err
	}
	p.learn(from, at)
	return nil
}

func (p *Policy) learn(name string, at position) {
	if known := p.positions[name]; known.store != at.store || known.index < at.index {
		p.positions[name] = at
	}
}

// Linked makes the next report go to a member whose link is new.
func (p *Policy) Linked(name string) { delete(p.reported, name) }

// Tick reports this member's position to the members that do not have it yet, if that is due.
func (p *Policy) Tick() {
	if !p.cfg.Ticks.Every(reportTicks) && p.unreportedBytes <= p.cfg.MaxBytes/reportShare {
		return
	}
	p.unreportedBytes = 0
	status, _ := p.cfg.Replica.Raft()
	at := position{p.cfg.Replica.Self().Store, min(status.Commit, status.Durable)}
	for _, name := range p.cfg.Linked() {
		if p.reported[name] != at && p.cfg.Peers.Send(name, frame.Position, at.encode()) {
			p.reported[name] = at
		}
	}
}

// positionBound returns the index up to which no voter or learner that is worth waiting for needs entries.
func (p *Policy) positionBound(status *replication.Status, progress []replication.Progress) uint64 {
	horizon := p.cfg.First() - 1
	stores := slices.Clone(status.Configuration.Voters)
	for i := range progress {
		if f := &progress[i]; f.Active && f.Match > 0 {
			p.learn(f.Voter.Name, position{f.Voter.Store, min(f.Match, status.Commit)})
		}
		stores = append(stores, progress[i].Voter)
	}
	var needs []uint64
	for _, v := range stores {
		if v.Name == p.cfg.Peers.Self {
			continue
		}
		if _, known := p.positions[v.Name]; !known { // it may need all that is left
			p.positions[v.Name] = position{v.Store, horizon}
		}
		if at := p.positions[v.Name]; at.store == v.Store && at.index >= horizon {
			needs = append(needs, at.index)
		}
	}
	if p.cfg.Archives != nil {
		for _, index := range p.cfg.Archives() {
			if index == 0 || index >= horizon {
				needs = append(needs, max(index, horizon))
			}
		}
	}
	slices.Sort(needs)
	if needs = slices.Compact(needs); len(needs) > 0 && p.cfg.Surplus() >= p.limitBytes() {
		needs = needs[1:] // the next checkpoint shows what the other members cost
	}
	if len(needs) == 0 || p.cfg.Space.NeedsCheckpoints() {
		return math.MaxUint64
	}
	return needs[0]
}
