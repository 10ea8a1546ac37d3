package consumerloss

import (
	"encoding/binary"
	"slices"

	"holdfast/protocol"
)

// A worker may still finish a delivered message that was counted, and a reset may deliver it again. The message is
// then no loss. Ranges are inexact, so each Loss also keeps the exact sequences of such messages. They end with the
// Loss, so a late ack never lowers a count that its message is not part of.

// maxRevocable bounds the exact sequences of one cause. The lowest ones go first. It is part of the meaning of an entry.
// An ack of NATS Streaming revokes no loss.
const maxRevocable = 1 << 14

// AllowRevoking follows the Add of a single delivered message, and lets Revoke take it back.
func (r *Record) AllowRevoking(cause Cause, seq uint64) {
	l := r.find(cause)
	at, known := slices.BinarySearch(l.revocable, seq)
	if !known {
		l.revocable = slices.Insert(l.revocable, at, seq)
	}
	l.revocable = l.revocable[max(len(l.revocable)-maxRevocable, 0):]
}

// EndRevoking makes the present losses final.
func (r *Record) EndRevoking() {
	for i := range r.losses {
		r.losses[i].revocable = nil
	}
}

// Revoke takes back the losses between two sequences, both included, for which applies holds. It reports whether
// there were any.
func (r *Record) Revoke(first, last uint64, applies func(cause Cause, seq uint64) bool) (revoked bool) {
	for i := range r.losses {
		l := &r.losses[i]
		from, _ := slices.BinarySearch(l.revocable, first)
		kept, end := from, from
		for ; end < len(l.revocable) && l.revocable[end] <= last; end++ {
			seq := l.revocable[end]
			if applies(l.Cause, seq) {
				l.uncount(seq)
			} else {
				l.revocable[kept] = seq
				kept++
			}
		}
		revoked = revoked || kept < end
		l.revocable = slices.Delete(l.revocable, kept, end)
	}
	if revoked {
		r.losses = slices.DeleteFunc(r.losses, func(l Loss) bool { return l.Count == 0 })
	}
	return revoked
}

func (l *Loss) uncount(seq uint64) {
	at := slices.IndexFunc(l.Ranges, func(r Range) bool { return r.First <= seq && seq <= r.Last })
	if at < 0 { // only a malformed checkpoint can cause this
		return
	}
	r := &l.Ranges[at]
	l.Count--
	l.Delivered--
	r.Count--
	switch {
	case r.Count == 0:
		l.Ranges = slices.Delete(l.Ranges, at, at+1)
	case r.First == r.Last:
	case seq == r.First:
		r.First++
	case seq == r.Last:
		r.Last--
	}
}

// MayRevoke reports whether Revoke could take back the loss of a message by that cause.
func (r *Record) MayRevoke(cause Cause, seq uint64) bool {
	l := r.find(cause)
	if l == nil {
		return false
	}
	_, found := slices.BinarySearch(l.revocable, seq)
	return found
}

// HasRevocable reports whether Revoke could take a loss back.
func (r *Record) HasRevocable() bool {
	return slices.ContainsFunc(r.losses, func(l Loss) bool { return len(l.revocable) > 0 })
}

// AppendRevocable encodes the exact sequences. It appends nothing unless HasRevocable holds.
func (r *Record) AppendRevocable(dst []byte) []byte {
	if !r.HasRevocable() {
		return dst
	}
	for i := range r.losses {
		previous := uint64(0)
		dst = binary.AppendUvarint(dst, uint64(len(r.losses[i].revocable)))
		for _, seq := range r.losses[i].revocable {
			dst, previous = binary.AppendUvarint(dst, seq-previous), seq
		}
	}
	return dst
}

// RestoreRevocable decodes the result of AppendRevocable, after Restore.
func (r *Record) RestoreRevocable(in *protocol.Reader) {
	for i := range r.losses {
		l, seq := &r.losses[i], uint64(0)
		for left := in.Uvarint(); left > 0 && !in.Failed(); left-- {
			seq += in.Uvarint()
			l.revocable = append(l.revocable, seq)
		}
	}
}
