package msgstore

import (
	"encoding/binary"
	"maps"
	"slices"

	"holdfast/node/machine/internal/ram"
	"holdfast/protocol"
)

// A subject is outdated if its newest message was lost and older ones remain. These can still be read
// by sequence, but none of them counts as the subject's last message. The next message ends that.

// Outdate marks a subject that has messages.
func (s *Store) Outdate(subject string) { ram.SetIn(&s.outdated, subject, true) }

// HasOutdated reports whether any subject is outdated.
func (s *Store) HasOutdated() bool { return len(s.outdated) > 0 }

// IsOutdated reports whether a subject is outdated.
func (s *Store) IsOutdated(id uint32) bool { return s.HasOutdated() && s.outdated[s.subjects.Name(id)] }

// mayBeLast reports whether a message may be returned as the last of its subject.
func (s *Store) mayBeLast(seq uint64, id uint32) bool {
	return !s.IsReplaced(seq, id) && !s.IsOutdated(id)
}

// AppendOutdated encodes the outdated subjects. It appends nothing if there are none.
func (s *Store) AppendOutdated(dst []byte) []byte {
	if !s.HasOutdated() {
		return dst
	}
	dst = binary.AppendUvarint(dst, uint64(len(s.outdated)))
	for _, subject := range slices.Sorted(maps.Keys(s.outdated)) {
		dst = protocol.AppendText(dst, subject)
	}
	return dst
}

// RestoreOutdated decodes a result of AppendOutdated that is not empty.
func (s *Store) RestoreOutdated(r *protocol.Reader) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		s.Outdate(string(r.Bytes(r.Uvarint())))
	}
}
