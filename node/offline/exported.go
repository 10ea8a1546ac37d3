package offline

import (
	"bytes"
	"encoding/base64"
	"strconv"
	"time"
	"unicode/utf8"
)

// decodeExported reads a message in the very form in which Inspect writes it: the members are in the order of Line, with
// no blanks and no escapes. An import reads each line twice, and a general decoder would take half of its time.
// It returns nil for any other text.
func decodeExported(text []byte) *Line {
	if bytes.IndexByte(text, '\\') >= 0 {
		return nil
	}
	m := members{rest: text, separator: '{'}
	line := &Line{
		Stream: m.text(`"stream":`), Account: m.text(`"account":`), Sequence: m.number(`"sequence":`), Time: m.time(`"time":`),
		Subject: m.text(`"subject":`), RawSubject: m.bytes(`"raw_subject":`), Header: m.bytes(`"header":`), Data: m.bytes(`"data":`),
		Copied: m.skip(`"copied":true`), LogTime: int64(m.number(`"log_time":`)),
	}
	if m.failed || m.separator == '{' || string(m.rest) != "}" {
		return nil
	}
	return line
}

// members reads the members of an object in a known order. Each method takes a name with its quotes and its colon, and
// returns the zero value if another member is next.
type members struct {
	rest      []byte
	separator byte // before the next member
	failed    bool
}

func (m *members) skip(prefix string) bool {
	if len(m.rest) <= len(prefix) || m.rest[0] != m.separator || string(m.rest[1:1+len(prefix)]) != prefix {
		return false
	}
	m.rest, m.separator = m.rest[1+len(prefix):], ','
	return true
}

func (m *members) require(condition bool) { m.failed = m.failed || !condition }

func (m *members) quoted(name string) (value []byte, found bool) {
	if !m.skip(name) {
		return nil, false
	}
	rest, opens := bytes.CutPrefix(m.rest, []byte{'"'})
	value, m.rest, found = bytes.Cut(rest, []byte{'"'})
	m.require(opens && found)
	return value, found
}

func (m *members) text(name string) string {
	value, _ := m.quoted(name)
	m.require(utf8.Valid(value) && !bytes.ContainsFunc(value, func(c rune) bool { return c < ' ' }))
	return string(value)
}

func (m *members) bytes(name string) []byte {
	value, found := m.quoted(name)
	if !found {
		return nil
	}
	decoded, err := base64.StdEncoding.AppendDecode([]byte{}, value)
	m.require(err == nil && base64.StdEncoding.EncodedLen(len(decoded)) == len(value)) // the decoder skips line breaks
	return decoded
}

func (m *members) time(name string) *time.Time {
	value, found := m.quoted(name)
	if !found {
		return nil
	}
	var t time.Time
	m.require(t.UnmarshalText(value) == nil)
	return &t
}

// number reads a number from 1 to 2^63 - 1.
func (m *members) number(name string) uint64 {
	if !m.skip(name) {
		return 0
	}
	digits := m.rest[:max(bytes.IndexAny(m.rest, ",}"), 0)]
	n, err := strconv.ParseUint(string(digits), 10, 63)
	m.require(err == nil && digits[0] != '0')
	m.rest = m.rest[len(digits):]
	return n
}
