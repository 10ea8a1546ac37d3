package keyorder

import (
	"encoding/binary"
	"slices"
	"strings"

	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// Append encodes the keys with waiting messages for a checkpoint. The holds follow from the consumer's
// deliveries, and are left out.
//
// The number of keys comes first. Each key has its name, the number of its waiting messages, a sequence at or below the
// first of them, and whether that sequence is exact.
func (ks *Keys) Append(dst []byte) []byte {
	all := slices.Concat(ks.ready, ks.searching, ks.held, ks.deferred)
	slices.SortFunc(all, func(a, b *key) int { return strings.Compare(a.name, b.name) })
	dst = binary.AppendUvarint(dst, uint64(len(all)))
	for _, k := range all {
		dst = binary.AppendUvarint(protocol.AppendText(dst, k.name), k.waiting)
		dst = command.AppendFlag(binary.AppendUvarint(dst, k.next), k.found)
	}
	return dst
}

// Restore decodes the result of Append into new Keys. It fails the reader if a found message is not live,
// or has another key. The caller must then repeat each Hold.
func (ks *Keys) Restore(r *protocol.Reader, subjectOf func(seq uint64) (string, bool)) {
	for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
		name := string(r.Bytes(r.Uvarint()))
		if ks.byName[name] != nil {
			r.Fail()
		}
		k := ks.add(name)
		k.waiting, k.next, k.found = r.Uvarint(), r.Uvarint(), r.Byte() == 1
		if subject, live := subjectOf(k.next); k.waiting == 0 || k.found && (!live || ks.find(subject) != k) {
			r.Fail()
		}
		ks.waiting += k.waiting
		ks.update(k)
	}
}
