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
	// Reached says that an invited site had acknowledged the range before it lost its state. It needs feature.RestoredMirrors.
	Reached bool
}

// The flags of an encoded gap.
const (
	gapAtOrigin = 1
	gapReached  = 2
)

// Bounded returns the gap with each text cut to 255 bytes of valid UTF-8.
func (g Gap) Bounded() Gap {
	for _, text := range []*string{&g.Account, &g.Stream, &g.Peer, &g.Identity} {
		*text = strings.ToValidUTF8((*text)[:min(len(*text), maxGapText)], "?")
	}
	return g
}

// Append encodes the gap.
func (g *Gap) Append(dst []byte) []byte {
	flags := byte(0)
	if g.AtOrigin {
		flags |= gapAtOrigin
	}
	if g.Reached {
		flags |= gapReached
	}
	dst = append(fields(dst).texts(g.Account, g.Stream, g.Peer, g.Identity), flags)
	return binary.AppendUvarint(binary.AppendUvarint(dst, g.First), g.Last)
}

// ReadGap decodes the result of Append.
func ReadGap(r *protocol.Reader) Gap {
	text := func() string { return string(r.Bytes(r.Uvarint())) }
	g, flags := Gap{Account: text(), Stream: text(), Peer: text(), Identity: text()}, r.Byte()
	g.AtOrigin, g.Reached = flags&gapAtOrigin != 0, flags&gapReached != 0
	g.First, g.Last = r.Uvarint(), r.Uvarint()
	return g
}

// NoteGap records a gap, whose texts are Bounded, until ClearLosses.
func (b *Batch) NoteGap(g Gap) int { return b.add(OpNoteGap, g.Append(nil)) }

// OpNoteContact has the incarnation of a stream, the name of a source and a Contact as its body.
const OpNoteContact Opcode = 134

// Contact says where a copy began when it first reached its origin. The copy misses every message from there on that
// the origin removes, also before it has copied any.
type Contact struct {
	Next     uint64 // the first sequence that the copy wanted; 0 if there was no contact
	Identity string // of the origin at that time
}

// Append encodes the contact.
func (c Contact) Append(dst []byte) []byte { return fields(dst).texts(c.Identity).number(c.Next) }

// ReadContact decodes the result of Append.
func ReadContact(r *protocol.Reader) Contact {
	return Contact{Identity: string(r.Bytes(r.Uvarint())), Next: r.Uvarint()}
}

// NoteContact records the first contact of the source with that SourceName. It needs feature.SourceEdits.
func (b *Batch) NoteContact(stream Incarnation, source string, c Contact) int {
	return b.add(OpNoteContact, c.Append(fields(stream.append(nil)).texts(source)))
}
