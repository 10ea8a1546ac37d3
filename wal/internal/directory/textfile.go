package directory

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strconv"
	"strings"

	"holdfast/protocol"
	"holdfast/wal/internal/layout"
)

// The small files of a directory (current, and the note beside a quarantined
// store) are for people as well: a title with the format's version, one line a
// field with its value quoted, and a CRC32C over all lines before it.
//
//	holdfast store folder, format 2
//	cluster "edge-1"
//	...
//	crc32c 1a2b3c4d

const maxTextFileBytes = 64 << 10

// ErrTextFile marks a file that is corrupt, or is not of the expected kind.
var ErrTextFile = errors.New("not a readable file of this kind")

func encodeText(title string, version int, names, values []string) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "%s, format %d\n", title, version)
	for i, name := range names {
		fmt.Fprintf(&b, "%s %s\n", name, strconv.Quote(values[i]))
	}
	fmt.Fprintf(&b, "crc32c %08x\n", crc32.Checksum([]byte(b.String()), layout.Castagnoli))
	return []byte(b.String())
}

// decodeText returns the values of the named fields, which stand in this order.
// The version counts only when the checksum is right: a flipped bit must not pass for
// another format. So every version has to keep the title and the last line as they are.
func decodeText(content []byte, title string, version int, names []string) ([]string, error) {
	if len(content) > maxTextFileBytes {
		return nil, fmt.Errorf("%w: it has %d bytes", ErrTextFile, len(content))
	}
	text := string(content)
	first, rest, _ := strings.Cut(text, "\n")
	number, ok := strings.CutPrefix(first, title+", format ")
	if !ok {
		return nil, fmt.Errorf("%w: it does not begin with %q", ErrTextFile, title)
	}
	found, err := strconv.Atoi(number)
	if err != nil {
		return nil, fmt.Errorf("%w: its format is %q", ErrTextFile, number)
	}
	body, sum, ok := cutSum(text)
	if !ok || fmt.Sprintf("%08x", crc32.Checksum([]byte(body), layout.Castagnoli)) != sum {
		return nil, fmt.Errorf("%w: checksum mismatch", ErrTextFile)
	}
	if err := protocol.CheckVersion("it", found, version); err != nil {
		return nil, err
	}
	values := make([]string, 0, len(names))
	for _, name := range names {
		var line string
		line, rest, _ = strings.Cut(rest, "\n")
		quoted, ok := strings.CutPrefix(line, name+" ")
		if !ok {
			return nil, fmt.Errorf("%w: no field %q", ErrTextFile, name)
		}
		value, err := strconv.Unquote(quoted)
		if err != nil {
			return nil, fmt.Errorf("%w: field %q", ErrTextFile, name)
		}
		values = append(values, value)
	}
	return values, nil
}

// cutSum separates the last line, the checksum, from what it covers.
func cutSum(text string) (body, sum string, ok bool) {
	at := strings.LastIndex(text, "crc32c ")
	if at < 0 || !strings.HasSuffix(text, "\n") {
		return "", "", false
	}
	return text[:at], strings.TrimSuffix(text[at+len("crc32c "):], "\n"), true
}

// ReadText reads a small file, or enough of a larger one to refuse it.
func ReadText(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, maxTextFileBytes+1))
}
