// Package header parses the header block of a NATS message:
//
//	NATS/1.0[ status]\r\n
//	Name: value\r\n
//	\r\n
//
// The parser accepts any bytes and does not allocate. Its results alias the block. It skips the
// first line, ignores lines without a colon, and compares names exactly, as the NATS server does.
// It reads past an empty line, and it accepts a last line without a line ending.
//
// The state machine parses stored messages with this package. A change to a result therefore
// changes the meaning of log entries.
package header

import "bytes"

const crlf = "\r\n"

// Scanner reads the fields of a header block in order.
type Scanner struct {
	block      []byte
	start, end int // of the current line, without its line ending
	colon      int // offset in the block of the first colon of the current line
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

// Name returns the bytes of the current field before the first colon.
func (s *Scanner) Name() []byte { return s.block[s.start:s.colon] }

// Value returns the value of the current field without leading spaces. It is never nil.
func (s *Scanner) Value() []byte {
	value := s.block[s.colon+1 : s.end]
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

// lineEnd returns the offset of the first line ending at or after start, or the block's length.
func lineEnd(block []byte, start int) int {
	if n := bytes.Index(block[start:], []byte(crlf)); n >= 0 {
		return start + n
	}
	return len(block)
}
