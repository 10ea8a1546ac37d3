// Package header is the one parser of the header block of a NATS message:
//
//	NATS/1.0[ status]\r\n
//	Name: value\r\n
//	\r\n
//
// The Scanner accepts any bytes and does not allocate. Its results alias the block. It skips the
// first line, ignores lines without a colon, and compares names exactly, as the NATS server does.
// It reads past an empty line, and it accepts a last line without a line ending.
//
// Only CR LF ends a line, as in the NATS server. Clients also end a line at a bare LF, so a value must lose its
// line breaks before it is written into another block.
//
// The state machine parses stored messages with this package. A change to a result therefore
// changes the meaning of log entries.
package header

import (
	"bytes"
	"slices"
	"strings"
)

const (
	version = "NATS/1.0"
	crlf    = "\r\n"
)

// Scanner reads the fields of a header block in order.
type Scanner struct {
	block      []byte
	start, end int // of the current line, without its line ending
	colon      int // offset in the block of the first colon of the current line, or end if it has none
}

// Scan returns a Scanner that stands before the first field of block.
func Scan(block []byte) Scanner { return Scanner{block: block, end: lineEnd(block, 0)} }

// Next advances to the next field, and reports whether there is one.
func (s *Scanner) Next() bool {
	for s.end < len(s.block) {
		s.start = s.end + len(crlf)
		s.end = lineEnd(s.block, s.start)
		if colon := bytes.IndexByte(s.block[s.start:s.end], ':'); colon >= 0 {
			s.colon = s.start + colon
			return true
		}
	}
	return false
}

// NextLine is Next, but also stops at a line without a colon, unless it is empty. Such a line is all name.
func (s *Scanner) NextLine() bool {
	for s.end < len(s.block) {
		s.start = s.end + len(crlf)
		s.end = lineEnd(s.block, s.start)
		s.colon = s.end
		if colon := bytes.IndexByte(s.Line(), ':'); colon >= 0 {
			s.colon = s.start + colon
		}
		if s.start < s.end {
			return true
		}
	}
	return false
}

// Line returns the current line without its line ending.
func (s *Scanner) Line() []byte { return s.block[s.start:s.end] }

// IsField reports whether the current line has a colon.
func (s *Scanner) IsField() bool { return s.colon < s.end }

// Name returns the bytes of the current field before the first colon.
func (s *Scanner) Name() []byte { return s.block[s.start:s.colon] }

// Value returns the value of the current field without leading spaces. It is never nil.
func (s *Scanner) Value() []byte {
	value := s.block[min(s.colon+1, s.end):s.end]
	for len(value) > 0 && value[0] == ' ' {
		value = value[1:]
	}
	return value
}

// find advances to the next field with the given name, and reports whether there is one.
func (s *Scanner) find(name string) bool {
	for s.Next() {
		if string(s.Name()) == name {
			return true
		}
	}
	return false
}

// Value returns the value of the first field with the given name, without leading spaces.
// It returns nil if the field is missing or its value is empty.
func Value(block []byte, name string) []byte {
	if s := Scan(block); s.find(name) {
		if value := s.Value(); len(value) > 0 {
			return value
		}
	}
	return nil
}

// Index returns the offset of the line of the first field with the given name, or -1.
func Index(block []byte, name string) int {
	if s := Scan(block); s.find(name) {
		return s.start
	}
	return -1
}

// Replace returns a copy of a block in which the first field with the given name has another value. It returns
// false if there is no such field. The value must have no line break.
func Replace(block []byte, name string, value []byte) ([]byte, bool) {
	s := Scan(block)
	if !s.find(name) {
		return nil, false
	}
	start := s.colon + 1
	if start < s.end && block[start] == ' ' {
		start++
	}
	return slices.Concat(block[:start], value, block[s.end:]), true
}

// Without returns a copy of a block without the lines with the given name, or nil if the block has nothing else.
func Without(block []byte, name string) []byte {
	kept := bytes.Clone(block[:lineEnd(block, 0)])
	for s := Scan(block); s.NextLine(); {
		if string(s.Name()) != name {
			kept = append(kept, crlf...)
			kept = append(kept, s.Line()...)
		}
	}
	if string(kept) == version {
		return nil
	}
	return append(kept, crlf+crlf...)
}

// Prepend returns a copy of a block, which may be nil, with another field before its first one. The copy has no
// status. The name and the value must have no line break.
func Prepend(block []byte, name string, value []byte) []byte {
	rest := block[lineEnd(block, 0):]
	if len(rest) <= len(crlf) {
		rest = []byte(crlf + crlf)
	}
	extended := make([]byte, 0, len(version+crlf)+len(name)+len(": ")+len(value)+len(rest))
	extended = append(extended, version+crlf...)
	extended = append(extended, name...)
	extended = append(extended, ": "...)
	extended = append(extended, value...)
	return append(extended, rest...)
}

// Prepended returns the value of a field that stands exactly where [Prepend] puts it, and whether there is one.
func Prepended(block []byte, name string) (value []byte, found bool) {
	rest, found := bytes.CutPrefix(block, []byte(version+crlf))
	if !found {
		return nil, false
	}
	line := rest[:lineEnd(rest, 0)]
	if len(line) < len(name) || string(line[:len(name)]) != name {
		return nil, false
	}
	return bytes.CutPrefix(line[len(name):], []byte(": "))
}

// WithoutPrepended returns a copy of a block without the field that [Prepended] has found.
func WithoutPrepended(block []byte) []byte {
	return append([]byte(version), block[lineEnd(block, len(version+crlf)):]...)
}

// IsToken reports whether a text is a token of RFC 9110, section 5.6.2. Every parser reads such a name alike.
func IsToken[T string | []byte](text T) bool {
	for i := range len(text) {
		c := text[i]
		if c <= ' ' || c >= 0x7f || strings.IndexByte(`"(),/:;<=>?@[\]{}`, c) >= 0 {
			return false
		}
	}
	return len(text) > 0
}

// lineEnd returns the offset of the first line ending at or after start, or the block's length.
func lineEnd(block []byte, start int) int {
	if n := bytes.Index(block[start:], []byte(crlf)); n >= 0 {
		return start + n
	}
	return len(block)
}
