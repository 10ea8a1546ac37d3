package inflight

import (
	"encoding/binary"
	"maps"
	"slices"

	"holdfast/protocol"
)

// NextOrder returns the Order of the next timer. The caller stores it and passes it to Restore.
func (t *Tracker) NextOrder() uint64 { return t.nextOrder }

// Append encodes the given-up messages and the deliveries for a checkpoint.
func (t *Tracker) Append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(t.exhausted)))
	previous := uint64(0)
	for _, seq := range slices.Sorted(maps.Keys(t.exhausted)) {
		dst = binary.AppendUvarint(dst, seq-previous)
		dst = binary.AppendUvarint(dst, uint64(t.exhausted[seq]))
		previous = seq
	}
	dst = binary.AppendUvarint(dst, uint64(t.list.count))
	previous = 0
	t.Each(func(d *Delivery) {
		dst = binary.AppendUvarint(dst, d.Seq-previous)
		dst = binary.AppendUvarint(dst, d.ConsumerSeq)
		dst = binary.AppendUvarint(dst, uint64(d.Due))
		dst = binary.AppendUvarint(dst, d.Order)
		dst = binary.AppendUvarint(dst, uint64(d.Count))
		previous = d.Seq
	})
	return dst
}

// Restore decodes the result of Append. It fails the reader if a delivered message is not live.
func (t *Tracker) Restore(r *protocol.Reader, nextOrder uint64, live func(seq uint64) bool) {
	t.nextOrder = nextOrder
	seq := uint64(0)
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		seq += r.Uvarint()
		t.Exhaust(seq, uint32(r.Uvarint()))
	}
	seq = 0
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		step := r.Uvarint()
		seq += step
		d := Delivery{Seq: seq, ConsumerSeq: r.Uvarint(), Due: int64(r.Uvarint()), Order: r.Uvarint(), Count: uint32(r.Uvarint())}
		if step == 0 || d.ConsumerSeq == 0 || !live(seq) {
			r.Fail()
		}
		if d.Count > 1 {
			t.redelivered++
		}
		t.list.append(d)
	}
	t.Rearm()
}
