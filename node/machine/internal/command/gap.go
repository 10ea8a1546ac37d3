package command

import (
	"encoding/binary"
	"strings"

	"holdfast/protocol"
)

// OpNoteGap has a Gap as its body.
const OpNoteGap Opcode = 130

// maxGapText bounds each text of a gap, in bytes. Other clusters choose some of them.
const maxGapText = 255

// Gap is a range of an origin's sequences that a source or mirror could not copy. Each end records it.
type Gap struct {
	Account  string
	Stream   string // in this cluster
	AtOrigin bool   // Stream is the origin, and not the copy
	// Peer names the other end. For the copy, it is the origin's name and API prefix. For the origin, it is the
	// name and domain of the copy, or the name of the consumer.
	Peer        string
	Identity    string // of the origin, because another history uses the same sequences
	First, Last uint64
}

// Bounded returns the gap with each text cut to 255 bytes of valid UTF-8.
func (g Gap) Bounded() Gap {
	for _, text := range []*string{&g.Account, &g.Stream, &g.Peer, &g.Identity} {
		*text = strings.ToValidUTF8((*text)[:min(len(*text), maxGapText)], "?")
	}
	return g
}

// Append encodes the gap.
func (g *Gap) Append(dst []byte) []byte {
	dst = AppendFlag(fields(dst).texts(g.Account, g.Stream, g.Peer, g.Identity), g.AtOrigin)
	return binary.AppendUvarint(binary.AppendUvarint(dst, g.First), g.Last)
}

// ReadGap decodes the result of Append.
func ReadGap(r *protocol.Reader) Gap {
	text := func() string { return string(r.Bytes(r.Uvarint())) }
	return Gap{Account: text(), Stream: text(), Peer: text(), Identity: text(), AtOrigin: r.Byte() == 1, First: r.Uvarint(), Last: r.Uvarint()}
}

// NoteGap records a gap, whose texts are Bounded, until ClearLosses.
func (b *Batch) NoteGap(g Gap) int { return b.add(OpNoteGap, g.Append(nil)) }
