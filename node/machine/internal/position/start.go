package position

import (
	"errors"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/wildcard"
)

// Start sets where a new consumer begins (consumer.selectStartingSeqNo of the
// NATS server). The caller has just called Match.
func (p *Position) Start(stream *server.StreamConfig) {
	config := p.config
	var at uint64
	switch config.DeliverPolicy {
	case server.DeliverAll:
		at = p.messages.FirstSeq()
	case server.DeliverLast:
		at = p.messages.LastSeq()
		if len(p.filters) > 0 {
			at = p.lastMatching()
		}
	case server.DeliverLastPerSubject:
		at = p.startLastPerSubject(stream)
	case server.DeliverByStartSequence:
		at = config.OptStartSeq
	case server.DeliverByStartTime:
		at = p.startByTime()
	default: // new
		at = p.messages.LastSeq() + 1
	}
	if config.DeliverPolicy != server.DeliverByStartSequence {
		at = min(at, p.messages.LastSeq()+1)
	}
	at = max(at, p.messages.FirstSeq(), 1)
	p.cursor, p.lastGiven = at, at-1
	p.floorStream = at - 1
	if len(p.skips) > 0 {
		p.cursor = p.messages.LastSeq() + 1
	}
	p.countWaiting(p.filters)
}

func (p *Position) lastMatching() uint64 {
	newest := uint64(0)
	for id := range p.matches.All() {
		last := p.messages.LastOfSubject(id)
		if p.messages.IsOutdated(id) {
			last++
		}
		newest = max(newest, last)
	}
	return newest
}

// startLastPerSubject collects the last message of every subject. When a
// subject holds no more than one, that is the same as delivering all.
func (p *Position) startLastPerSubject(stream *server.StreamConfig) uint64 {
	if stream.MaxMsgsPer == 1 && !p.messages.HasOutdated() {
		return p.messages.FirstSeq()
	}
	ids := p.matches
	if len(p.filters) == 0 {
		ids = p.messages.Subjects().Matching([]string{wildcard.AnyTail})
	}
	for id := range ids.All() {
		if !p.messages.IsOutdated(id) {
			p.skips = append(p.skips, p.messages.LastOfSubject(id))
		}
	}
	slices.Sort(p.skips)
	if len(p.skips) == 0 {
		return p.messages.LastSeq()
	}
	return p.skips[0]
}

func (p *Position) startByTime() uint64 {
	if p.config.OptStartTime == nil {
		return p.messages.LastSeq() + 1
	}
	at := p.messages.SequenceAt(p.config.OptStartTime.UnixNano())
	if len(p.filters) > 0 { // start at the first match if it is ahead
		first, _ := p.messages.Subjects().Bounds(p.matches)
		if next, ok := p.messages.Index().NextIn(first, p.matches); ok && next > at && next < p.messages.LastSeq() {
			return next
		}
	}
	return at
}

// CheckReset rejects a sequence that is before the start that the deliver policy sets.
func (p *Position) CheckReset(seq uint64) error {
	if seq == 0 {
		return nil
	}
	switch policy := p.config.DeliverPolicy; {
	case policy == server.DeliverAll:
		return nil
	case policy == server.DeliverByStartSequence:
		if seq < p.config.OptStartSeq {
			return errors.New("below start seq")
		}
		return nil
	case policy == server.DeliverByStartTime && p.config.OptStartTime != nil:
		if seq < p.messages.SequenceAt(p.config.OptStartTime.UnixNano()) {
			return errors.New("below start time")
		}
		return nil
	}
	return errors.New("not allowed")
}

func (p *Position) restartAt(seq uint64) uint64 {
	if seq > 0 {
		return seq
	}
	_, floor := p.floors()
	return floor + 1
}

// Restart begins again at a sequence, or after the ack floor if seq is 0. It returns the sequence.
func (p *Position) Restart(seq uint64) uint64 {
	seq = p.restartAt(seq)
	if len(p.skips) > 0 {
		// The consumer is still delivering the last message of each subject. Only those that are
		// unacknowledged are delivered again.
		skips := p.liveSkips()
		p.Unacked.Each(func(d *inflight.Delivery) { skips = append(skips, d.Seq) })
		slices.Sort(skips)
		p.skips = skips
	} else {
		p.cursor = seq
	}
	p.Unacked.Reset()
	p.resetKeys(p.keys.Rule())
	p.nextSeq, p.lastGiven = 1, seq-1
	p.floorConsumer, p.floorStream = 0, seq-1
	p.lastDelivery, p.lastAck = 0, 0
	p.CountWaiting()
	return seq
}
