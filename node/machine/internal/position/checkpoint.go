package position

import (
	"encoding/binary"

	"holdfast/protocol"
)

// AppendState encodes the position for a checkpoint, except for its Count.
func (p *Position) AppendState(dst []byte) []byte {
	for _, n := range p.numbers() {
		dst = binary.AppendUvarint(dst, *n)
	}
	dst = binary.AppendUvarint(dst, p.Unacked.NextOrder())
	dst = binary.AppendUvarint(dst, uint64(p.lastDelivery))
	dst = binary.AppendUvarint(dst, uint64(p.lastAck))

	dst = binary.AppendUvarint(dst, uint64(len(p.liveSkips())))
	previous := uint64(0)
	for _, seq := range p.skips {
		dst = binary.AppendUvarint(dst, seq-previous)
		previous = seq
	}
	if dst = p.Unacked.Append(dst); p.keys != nil {
		dst = p.keys.Append(dst)
	}
	return dst
}

// numbers lists the plain counters of the state, in the order of their encoding.
func (p *Position) numbers() [5]*uint64 {
	return [5]*uint64{&p.cursor, &p.nextSeq, &p.lastGiven, &p.floorConsumer, &p.floorStream}
}

// RestoreState decodes the result of AppendState. It fails the reader if a message is missing.
func (p *Position) RestoreState(r *protocol.Reader) {
	for _, n := range p.numbers() {
		*n = r.Uvarint()
	}
	nextOrder := r.Uvarint()
	p.lastDelivery, p.lastAck = int64(r.Uvarint()), int64(r.Uvarint())

	seq := uint64(0)
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		seq += r.Uvarint()
		p.skips = append(p.skips, seq)
	}
	p.Unacked.Restore(r, nextOrder, p.messages.Index().Has)
	if p.keys != nil {
		p.keys.Restore(r, p.subjectOf)
		p.RenewHolds()
	}
	for _, seq := range p.skips {
		if !p.messages.Index().Has(seq) {
			r.Fail()
		}
	}
	if p.cursor == 0 || p.nextSeq == 0 {
		r.Fail()
	}
}

// Count returns the counter behind Waiting. A checkpoint stores it, with Watches, apart from the state,
// because it changes more often.
func (p *Position) Count() uint64 { return p.count }

// RestoreCount sets what Watches and Count returned.
func (p *Position) RestoreCount(watches bool, count uint64) { p.watches, p.count = watches, count }

// AppendCounters appends the numbers that a summary of the state covers.
func (p *Position) AppendCounters(dst []uint64) []uint64 {
	if p.keys != nil {
		dst = append(dst, p.keys.Waiting(), uint64(p.keys.Blocked()))
	}
	return append(dst, p.cursor, p.nextSeq, p.lastGiven, p.floorConsumer, p.floorStream, p.Waiting(), uint64(p.Unacked.Len()), uint64(p.Unacked.ExhaustedLen()))
}
