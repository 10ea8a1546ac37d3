package outbox

import (
	"encoding/binary"
	"iter"
	"slices"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

// Append encodes the value of kind KeyOutboxes, given the outboxes by the sorted names of their
// accounts. Restore decodes it.
func (s *Set[K]) Append(dst []byte, outboxes iter.Seq2[string, *Outbox[K]]) []byte {
	dst = binary.AppendUvarint(dst, s.last)
	for name, o := range outboxes {
		if len(o.notices) == 0 {
			continue
		}
		dst = binary.AppendUvarint(protocol.AppendText(dst, name), uint64(len(o.notices)))
		for i := range o.notices {
			dst = o.notices[i].append(dst)
		}
	}
	return dst
}

// Checkpoint writes the outboxes if any has changed since the previous call.
func (s *Set[K]) Checkpoint(saved checkpoint.Object, outboxes iter.Seq2[string, *Outbox[K]]) {
	if s.changed {
		s.changed, s.parts = false, saved.PutParts(checkpoint.KeyOutboxes, s.Append(nil, outboxes), s.parts)
	}
}

// Restore reads the outboxes from the sorted pairs of a checkpoint of the entry applied, and returns
// the other pairs. The function named reads the name of an account and returns its outbox.
func (s *Set[K]) Restore(all []protocol.Pair, applied uint64, named func(*protocol.Reader) *Outbox[K]) ([]protocol.Pair, error) {
	from, to := checkpoint.FindKind(all, checkpoint.KeyOutboxes), checkpoint.FindKind(all, checkpoint.KeyOutboxes+1)
	if from == to {
		return all, nil
	}
	p, parts := checkpoint.JoinParts(all[from:to])
	r := protocol.Reader{Rest: p.Value}
	s.last, s.parts = r.Uvarint(), parts
	for len(r.Rest) > 0 && !r.Failed() {
		o, previous := named(&r), uint64(0)
		for count := r.Uvarint(); count > 0 && !r.Failed(); count-- {
			n := readNotice[K](&r)
			if n.Number <= previous || n.Number > s.last || n.Location.Index > applied {
				r.Fail()
			}
			s.insert(o, &n)
			previous = n.Number
		}
	}
	if from+1+parts != to {
		r.Fail()
	}
	return slices.Delete(all, from, to), r.Done("outboxes")
}
