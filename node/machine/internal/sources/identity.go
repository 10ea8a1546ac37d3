package sources

import (
	"encoding/binary"
	"math"

	"holdfast/protocol"
)

// Identities records the identities that a stream has had, and the identity of its origin if it is a
// mirror. Under one identity, a sequence never stands for two messages. The zero value belongs to a stream
// that still has its first identity.
type Identities struct {
	renewals []renewal // oldest first
	Mirrored Mirrored
	Course   Course
	// Unguarded is the stream's last sequence at the raise to level 12. A publisher could forge a sender or a time up to there.
	Unguarded uint64
}

// courseMark takes the place of a renewal's sequence, and says that a Course follows. No flag of a stream is left for it.
const courseMark = math.MaxUint64

// unguardedMark is like courseMark, for Identities.Unguarded.
const unguardedMark = courseMark - 1

// renewal is the end of one identity and the start of the next.
type renewal struct {
	last      uint64 // the stream's last sequence at that time
	confirmed uint64 // the messages after it may have had other content under the ended identity
	founding  protocol.AttemptID
}

func (r renewal) identity(first string) string { return ShortHash(first + r.founding.String()) }

// Mirrored is what a mirror knows of its origin.
type Mirrored struct {
	Identity string // empty if unknown
	Seq      uint64 // the origin's sequence of the last copied message; 0 if unknown
	Stamp    int64  // that message's date at the origin, in nanoseconds since 1970
}

// Renew ends the current identity at the sequence last. The messages up to confirmed are known to have had that identity.
func (ids *Identities) Renew(founding protocol.AttemptID, last, confirmed uint64) {
	ids.renewals = append(ids.renewals, renewal{last: last, confirmed: confirmed, founding: founding})
}

// Current returns the identity of a stream that began with the identity first.
func (ids *Identities) Current(first string) string {
	if n := len(ids.renewals); n > 0 {
		return ids.renewals[n-1].identity(first)
	}
	return first
}

// Inherited returns the sequence at which the current identity began, or 0 if it is the first.
func (ids *Identities) Inherited() uint64 {
	if n := len(ids.renewals); n > 0 {
		return ids.renewals[n-1].last
	}
	return 0
}

// Former returns the sequences with which Renew has ended an identity, or false if the stream never had it or still has it.
func (ids *Identities) Former(first, identity string) (last, confirmed uint64, ok bool) {
	ended := first
	for _, r := range ids.renewals {
		if ended == identity {
			return r.last, r.confirmed, true
		}
		ended = r.identity(first)
	}
	return 0, 0, false
}

// IsZero reports whether nothing is recorded.
func (ids *Identities) IsZero() bool {
	return len(ids.renewals) == 0 && ids.Mirrored == Mirrored{} && ids.Course.isZero() && ids.Unguarded == 0
}

// Append encodes the record for a checkpoint. It appends nothing for the zero value.
// A renewal with unconfirmed messages takes two items of the list. The second has the same founding and the lower sequence.
// From level 12 on, a Course and Unguarded may be the first items.
func (ids *Identities) Append(dst []byte) []byte {
	if ids.IsZero() {
		return dst
	}
	var items []renewal
	for _, r := range ids.renewals {
		items = append(items, r)
		if r.confirmed < r.last {
			items = append(items, renewal{last: r.confirmed, founding: r.founding})
		}
	}
	var marked []byte
	count := len(items)
	if !ids.Course.isZero() {
		marked, count = ids.Course.append(binary.AppendUvarint(marked, courseMark)), count+1
	}
	if ids.Unguarded > 0 {
		marked, count = binary.AppendUvarint(binary.AppendUvarint(marked, unguardedMark), ids.Unguarded), count+1
	}
	dst = append(binary.AppendUvarint(dst, uint64(count)), marked...)
	for _, r := range items {
		dst = binary.LittleEndian.AppendUint64(binary.AppendUvarint(dst, r.last), uint64(r.founding))
	}
	dst = binary.AppendUvarint(protocol.AppendText(dst, ids.Mirrored.Identity), ids.Mirrored.Seq)
	return binary.AppendUvarint(dst, uint64(ids.Mirrored.Stamp))
}

// Restore decodes a result of Append that is not empty.
func (ids *Identities) Restore(r *protocol.Reader) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		seq := r.Uvarint()
		if seq == unguardedMark {
			ids.Unguarded = r.Uvarint()
			continue
		}
		if seq == courseMark {
			ids.Course = readCourse(r)
			continue
		}
		founding := protocol.AttemptID(r.Uint64())
		if at := len(ids.renewals) - 1; at >= 0 && ids.renewals[at].founding == founding && seq < ids.renewals[at].last {
			ids.renewals[at].confirmed = seq
		} else {
			ids.Renew(founding, seq, seq)
		}
	}
	ids.Mirrored = Mirrored{string(r.Bytes(r.Uvarint())), r.Uvarint(), int64(r.Uvarint())}
}
