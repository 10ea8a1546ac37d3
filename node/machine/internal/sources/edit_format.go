package sources

import (
	"encoding/binary"
	"maps"
	"slices"

	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// hasEdits reports whether any position has state that only feature.SourceEdits produces.
func (t *Table) hasEdits() bool {
	for _, p := range t.positions { // the order has no effect
		if p.overlapped || p.start != "" || len(p.ahead) > 0 || p.contact.Next > 0 {
			return true
		}
	}
	return false
}

// AppendEdits encodes that state. It follows AppendDaily, and appends nothing if no position has any.
//
// Each source has the fields of its removal, its first contact, and the later positions of the sources that it
// continues.
func (t *Table) AppendEdits(dst []byte) []byte {
	if !t.hasEdits() {
		return dst
	}
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		p := t.positions[name]
		dst = p.contact.Append(p.appendRemoval(dst))
		dst = binary.AppendUvarint(dst, uint64(len(p.ahead)))
		for _, later := range p.ahead {
			dst = protocol.AppendText(protocol.AppendText(dst, later.filter), later.identity)
			dst = binary.AppendUvarint(dst, later.seq)
			dst = binary.AppendUvarint(dst, uint64(later.date))
			dst = binary.AppendUvarint(dst, later.at)
		}
	}
	return dst
}

const (
	flagOverlapped = 1 << iota
	flagStart
)

// appendRemoval encodes the fields that only a removed source has.
func (p *position) appendRemoval(dst []byte) []byte {
	var flags byte
	if p.overlapped {
		flags |= flagOverlapped
	}
	if p.start == "" {
		return append(dst, flags)
	}
	return protocol.AppendText(append(dst, flags|flagStart), p.start)
}

// RestoreEdits decodes a result of AppendEdits that is not empty. It comes between Restore and Mark.
func (t *Table) RestoreEdits(r *protocol.Reader) {
	text := func() string { return string(r.Bytes(r.Uvarint())) }
	for _, name := range slices.Sorted(maps.Keys(t.positions)) {
		p := t.positions[name]
		flags := r.Byte()
		p.overlapped = flags&flagOverlapped != 0
		if flags&flagStart != 0 {
			p.start = text()
		}
		p.contact = command.ReadContact(r)
		for n := r.Uvarint(); n > 0 && !r.Failed(); n-- {
			p.ahead = append(p.ahead, progress{text(), cursor{identity: text(), seq: r.Uvarint(), date: int64(r.Uvarint()), at: r.Uvarint()}})
		}
	}
}
