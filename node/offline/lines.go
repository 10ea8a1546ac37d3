package offline

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"holdfast/internal/host/timetext"
	"holdfast/internal/host/usertext"
)

// Export calls fn with every line of an export, until that returns an error.
type Export func(fn func(line *Line) error) error

// errNoLine is wrapped by the error about a line that cannot be decoded.
var errNoLine = errors.New("not a line of an export")

// These limits bound the memory that one line takes.
const (
	maxLineBytes  = 90 << 20 // the largest message has 64 MiB, and base64 adds a third
	maxLineValues = 500_000
)

// readBytes is how much of an export is read at once.
const readBytes = 16 << 10

// Lines reads an export in its own order. It skips a message that it has passed on before.
func Lines(from io.Reader) Export {
	return func(fn func(line *Line) error) error {
		seen := map[[2]string]runs{} // by account and stream
		return eachLine(usertext.NewReader(from), func(line *Line, _, _ int64) error {
			if stream := [2]string{line.Account, line.Stream}; line.Sequence != 0 && line.Time != nil {
				var again bool
				if seen[stream], again = seen[stream].add(line.Sequence, line.Time.UnixNano()); again {
					return nil
				}
			}
			return fn(line)
		})
	}
}

// runs is a set of messages of one stream, in ascending order.
type runs []run

// run is messages with consecutive sequences and rising times.
type run struct {
	first, last uint64
	from, until int64 // the times of the first and the last message
}

// add adds a message, and reports whether the set had it. A known sequence with another time
// belongs to another stream of the same name.
func (r runs) add(sequence uint64, at int64) (_ runs, had bool) {
	i, _ := slices.BinarySearchFunc(r, sequence, func(r run, sequence uint64) int { return cmp.Compare(r.last, sequence) })
	switch {
	case i < len(r) && r[i].first <= sequence:
		return r, r[i].from <= at && at <= r[i].until
	case i > 0 && r[i-1].last == sequence-1 && r[i-1].until <= at:
		r[i-1].last, r[i-1].until = sequence, at
		return r, false
	}
	return slices.Insert(r, i, run{sequence, sequence, at, at}), false
}

// eachLine calls fn with every JSON object of an export, and with its offset and size in bytes.
// An object may span several lines. An error names the line on which the object begins.
func eachLine(from io.Reader, fn func(line *Line, offset, size int64) error) error {
	objects := objectReader{from: bufio.NewReaderSize(from, readBytes), line: 1}
	for {
		if err := objects.skipSpace(); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		number, offset := objects.line, objects.offset
		text, err := objects.object()
		if err != nil && err != io.EOF {
			return fmt.Errorf("line %d: %w", number, err)
		}
		line, err := decodeLine(text)
		if err != nil {
			return fmt.Errorf("line %d: %w: %w", number, errNoLine, err)
		}
		if err := fn(line, offset, int64(len(text))); err != nil {
			return err
		}
	}
}

// lineOptions accept what other tools make of a line, such as names in another case, but no unknown member.
// The errors of version 1 would cost another scan of each line.
var lineOptions = jsonv2.JoinOptions(json.DefaultOptionsV1(), json.ReportErrorsWithLegacySemantics(false), jsonv2.RejectUnknownMembers(true))

// decodeLine keeps no reference to the text.
func decodeLine(text []byte) (*Line, error) {
	if text[0] != '{' {
		return nil, fmt.Errorf("it begins with %q, but an export has one JSON object per line", text)
	}
	var written writtenLine
	if err := jsonv2.Unmarshal(text, &written, lineOptions); err != nil {
		return nil, err
	}
	line := &written.Line
	line.Time = (*time.Time)(written.Time)
	switch {
	case line.Stream == "":
		return nil, errors.New("it names no stream")
	case line.Config != nil && line.Config.Name != line.Stream:
		return nil, fmt.Errorf("the stream is %q, but its configuration has the name %q; make them the same", line.Stream, line.Config.Name)
	}
	return line, nil
}

// writtenLine is a Line as a file has it.
type writtenLine struct {
	Line
	Time *writtenTime `json:"time"`
}

// writtenTime is a time as in RFC 3339, or as other tools rewrite it.
type writtenTime time.Time

func (t *writtenTime) UnmarshalText(text []byte) error {
	if (*time.Time)(t).UnmarshalText(text) == nil { // the usual form, which is far cheaper to read
		return nil
	}
	parsed, err := timetext.Parse(string(text))
	if err != nil {
		return fmt.Errorf("the time %q is not like 2006-01-02T15:04:05Z", text)
	}
	*t = writtenTime(parsed)
	return nil
}

// objectReader splits a text into JSON objects, and counts its lines.
type objectReader struct {
	from   *bufio.Reader
	line   int
	offset int64
	text   []byte
}

// skipSpace skips white space and byte order marks. Concatenated files have a mark in the middle.
func (r *objectReader) skipSpace() error {
	for {
		c, size, err := r.from.ReadRune()
		if err != nil {
			return err
		}
		switch c {
		case '\n':
			r.line++
		case ' ', '\t', '\r', '\u00a0', '\ufeff':
		default:
			return r.from.UnreadRune()
		}
		r.offset += int64(size)
	}
}

// object returns the next object, which is valid until the next call. It stops early where the
// text cannot be a complete object, so that a truncated line does not swallow the rest of the file.
func (r *objectReader) object() ([]byte, error) {
	r.text = r.text[:0]
	depth, commas, inString, escaped := 0, 0, false, false
	for {
		if inString && !escaped {
			r.takePlainText()
		}
		if len(r.text) == maxLineBytes {
			return nil, fmt.Errorf("%w: it is longer than %d MiB; check that the file comes from holdfast inspect --export", errNoLine, maxLineBytes>>20)
		}
		c, err := r.from.ReadByte()
		if err != nil {
			return r.text, err
		}
		r.offset++
		r.text = append(r.text, c)
		switch {
		case c == '\n':
			r.line++
			if next, _ := r.from.Peek(2); inString || string(next) == `{"` {
				return r.text, nil
			}
		case escaped:
			escaped = false
		case inString:
			inString, escaped = c != '"', c == '\\'
		case c == '"':
			inString = true
		case c == ',':
			if commas++; commas == maxLineValues {
				return nil, fmt.Errorf("%w: it has more than %d values; check that the file comes from holdfast inspect --export", errNoLine, maxLineValues)
			}
		case c == '{':
			depth++
		case c == '}':
			depth--
		}
		if depth <= 0 {
			return r.text, nil
		}
	}
}

// takePlainText takes buffered bytes up to the next one that has a meaning within a string.
func (r *objectReader) takePlainText() {
	// The bound keeps a string with many escapes from being searched to its end for each.
	const mostBytes = 512
	plain, _ := r.from.Peek(min(r.from.Buffered(), mostBytes, maxLineBytes-len(r.text))) // buffered bytes cannot fail
	for _, special := range [...]byte{'"', '\\', '\n'} {
		if end := bytes.IndexByte(plain, special); end >= 0 {
			plain = plain[:end]
		}
	}
	r.text, r.offset = append(r.text, plain...), r.offset+int64(len(plain))
	_, _ = r.from.Discard(len(plain))
}
