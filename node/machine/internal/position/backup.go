package position

import (
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/ram"
)

// Adopt applies one part of a consumer's backup. Parts after the first only add unacknowledged messages.
func (p *Position) Adopt(state *server.ConsumerState, first bool, now int64) {
	if first {
		p.skips = nil
		given := min(state.Delivered.Stream, p.messages.LastSeq())
		p.cursor, p.lastGiven = max(given+1, 1), given
		p.nextSeq = min(state.Delivered.Consumer, math.MaxInt64) + 1
		p.floorConsumer, p.floorStream = min(state.AckFloor.Consumer, p.nextSeq-1), min(state.AckFloor.Stream, given)
		p.CountWaiting()
	}
	var seqs []uint64
	for seq, sent := range state.Pending {
		if sent != nil && seq > p.Unacked.Last() && seq <= p.lastGiven && p.messages.Index().Has(seq) && sent.Sequence > 0 && sent.Sequence < p.nextSeq {
			seqs = append(seqs, seq)
		}
	}
	slices.Sort(seqs)
	for _, seq := range seqs {
		sent := state.Pending[seq]
		tries := uint32(1 + min(state.Redelivered[seq], 1<<20))
		wait := p.wait(tries)
		if wait > 0 {
			wait = min(max(nanos.Add(min(max(p.messages.Timestamp(sent.Timestamp), 0), nanos.Max)-now, wait), 1), wait)
		}
		p.Unacked.Add(inflight.Delivery{Seq: seq, ConsumerSeq: sent.Sequence, Count: tries, Due: dueIn(now, wait)})
	}
	for seq, tries := range state.Redelivered {
		if _, pending := state.Pending[seq]; !pending && seq <= p.lastGiven && p.messages.Index().Has(seq) {
			p.Unacked.Exhaust(seq, uint32(min(tries, math.MaxUint32)))
		}
	}
	p.RenewHolds()
}

// Backup returns the position as a backup stores it. That format has no messages that wait for their key,
// so the position is rewound to the oldest of them.
func (p *Position) Backup() *server.ConsumerState {
	given := p.deliveredThrough()
	kept := func(seq uint64) bool { return p.keys == nil || seq <= given }
	state := &server.ConsumerState{Delivered: server.SequencePair{Consumer: p.nextSeq - 1, Stream: given}}
	state.AckFloor.Consumer, state.AckFloor.Stream = p.floors()
	p.Unacked.Each(func(d *inflight.Delivery) {
		if !kept(d.Seq) {
			return
		}
		ram.SetIn(&state.Pending, d.Seq, &server.Pending{Sequence: d.ConsumerSeq, Timestamp: p.messages.Date(p.DeliveredAt(d))})
		if d.Count > 1 {
			ram.SetIn(&state.Redelivered, d.Seq, uint64(d.Count-1))
		}
	})
	for seq, tries := range p.Unacked.Exhausted() {
		if kept(seq) {
			ram.SetIn(&state.Redelivered, seq, uint64(tries))
		}
	}
	return state
}
