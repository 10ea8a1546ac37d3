package rights

import "bytes"

const (
	versionLine = "NATS/1.0\r\n"
	// markPrefix has a fixed place, so that no other line of a client's header can stand in for it.
	markPrefix = versionLine + "Holdfast-Caller: "
)

var lineEnd = []byte("\r\n")

// Mark returns a copy of a header, which may be nil, that names the caller. It drops the status in the first line.
func Mark(header, caller []byte) []byte {
	_, fields, _ := bytes.Cut(header, lineEnd)
	if len(fields) == 0 {
		fields = lineEnd
	}
	marked := make([]byte, 0, len(markPrefix)+len(caller)+len(lineEnd)+len(fields))
	marked = append(marked, markPrefix...)
	marked = append(marked, caller...)
	marked = append(marked, lineEnd...)
	return append(marked, fields...)
}

// Unmark returns a copy of a marked header without the caller.
func Unmark(header []byte) []byte {
	_, fields, _ := bytes.Cut(header[len(markPrefix):], lineEnd)
	return append([]byte(versionLine), fields...)
}

// callerOf returns the name in a header, and false if the header has no mark.
func callerOf(header []byte) (name []byte, marked bool) {
	rest, marked := bytes.CutPrefix(header, []byte(markPrefix))
	if !marked {
		return nil, false
	}
	name, _, _ = bytes.Cut(rest, lineEnd)
	return name, true
}
