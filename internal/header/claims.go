package header

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
)

// Only the member that has a publisher's connection knows the sender, and only the leader knows for sure whether the stream
// records it. So that member gives the message a token in the field tokenField, and the leader turns it into the sender's fields.
//
// The rule: on its way to a stream, every message that a publisher has shaped passes [WithToken] and then [Record].
const tokenField = "Holdfast-Verified"

// ownFields are dropped from a publisher's header. All begin with ownPrefix.
var ownFields = []string{Time, SenderUser, SenderClient, SenderBridge, tokenField}

const ownPrefix = "Holdfast-"

// tokenEncoding has neither spaces nor colons, so a token can stand among the names of queue groups.
var tokenEncoding = base64.RawURLEncoding

// lines returns the fields of the sender. A client ID alone is no evidence, so a sender with only that has none.
func (s Sender) lines() (lines []byte) {
	if s.User == "" && s.Bridge == "" {
		return nil
	}
	lines = appendName(make([]byte, 0, 128), SenderUser, s.User)
	lines = appendName(lines, SenderClient, s.Client)
	return appendName(lines, SenderBridge, s.Bridge)
}

// appendName escapes control characters, and the spaces that a parser would trim.
func appendName(dst []byte, field, name string) []byte {
	if name == "" {
		return dst
	}
	dst = append(append(dst, field...), ": "...)
	for i, c := range []byte(name) {
		isAtEdge := i == 0 || i == len(name)-1
		if c < ' ' || c == 0x7f || c == '%' || (c == ' ' && isAtEdge) {
			dst = fmt.Appendf(dst, "%%%02X", c)
		} else {
			dst = append(dst, c)
		}
	}
	return append(dst, crlf...)
}

// Bytes returns by how much the sender's fields lengthen a block that is not empty.
func (s Sender) Bytes() int { return len(s.lines()) }

// Token returns the argument of [WithToken]. It is empty if there is nothing to record.
func (s Sender) Token() []byte { return tokenEncoding.AppendEncode(nil, s.lines()) }

// WithToken returns a block, which may be empty, with only that token. An empty token removes a publisher's own.
// Like the other functions of this file, it may return its argument, and never changes it.
func WithToken(block, token []byte) []byte {
	if HasToken(block) {
		block = Without(block, tokenField)
	}
	if len(token) == 0 {
		return block
	}
	return withLines(block, slices.Concat([]byte(tokenField+": "), token, []byte(crlf)))
}

// HasToken reports whether a block has a token.
func HasToken(block []byte) bool { return mentionsOwn(block) && Index(block, tokenField) >= 0 }

// Record returns the header with which a stream stores a publish: without the publisher's claims, and with the sender of
// its token if the stream records that.
func Record(block []byte, recordsSender bool) []byte {
	kept := WithoutOrigin(block)
	if !recordsSender {
		return kept
	}
	lines, err := tokenEncoding.AppendDecode(nil, Value(block, tokenField))
	if err != nil || len(lines) == 0 {
		return kept
	}
	return withLines(kept, lines)
}

// WithoutOrigin returns a block without any line in which a parser could find a sender or a time. It returns nil if
// nothing else is left.
func WithoutOrigin(block []byte) []byte { return withoutFields(block, ownFields) }

// WithoutTime is WithoutOrigin for the time alone.
func WithoutTime(block []byte) []byte { return withoutFields(block, []string{Time}) }

// WithoutSender is WithoutOrigin for the sender alone.
func WithoutSender(block []byte) []byte {
	return withoutFields(block, []string{SenderUser, SenderClient, SenderBridge})
}

func withoutFields(block []byte, names []string) []byte {
	if !mentionsOwn(block) {
		return block
	}
	var kept []byte
	hasDropped := false
	for s := Scan(block); s.NextLine(); {
		if mayBeField(s.Line(), names) {
			hasDropped = true
		} else {
			kept = append(append(kept, s.Line()...), crlf...)
		}
	}
	switch {
	case !hasDropped:
		return block
	case len(kept) == 0:
		return nil
	}
	return withLines(nil, kept)
}

// mayBeField reports whether a lenient parser could find one of the fields in a line. Clients variously end a line at a bare
// CR or LF, trim names, and ignore their case.
func mayBeField(line []byte, names []string) bool {
	for part := range bytes.FieldsFuncSeq(line, func(r rune) bool { return r == '\r' || r == '\n' }) {
		name, _, _ := bytes.Cut(part, []byte(":"))
		name = bytes.TrimSpace(name)
		for hasPrefixFold(name, CollectedPrefix) {
			name = name[len(CollectedPrefix):]
		}
		if slices.ContainsFunc(names, func(own string) bool { return len(name) == len(own) && hasPrefixFold(name, own) }) {
			return true
		}
	}
	return false
}

// mentionsOwn reports whether a block has ownPrefix anywhere, in any case. It spares most messages a closer look.
func mentionsOwn(block []byte) bool {
	const dash = len(ownPrefix) - 1
	for len(block) > dash {
		start := bytes.IndexByte(block[dash:], '-')
		if start < 0 {
			return false
		}
		if block[start]|0x20 == 'h' && hasPrefixFold(block[start:], ownPrefix) {
			return true
		}
		block = block[start+1:]
	}
	return false
}

func hasPrefixFold(text []byte, prefix string) bool {
	return len(text) >= len(prefix) && bytes.EqualFold(text[:len(prefix)], []byte(prefix))
}

// withLines returns a copy of a block, which may be empty, with whole lines at its end. Other marks need their places at the start.
func withLines(block []byte, lines []byte) []byte {
	if len(block) == 0 {
		block = []byte(version)
	}
	for bytes.HasSuffix(block, []byte(crlf)) {
		block = block[:len(block)-len(crlf)]
	}
	return slices.Concat(block, []byte(crlf), lines, []byte(crlf))
}
