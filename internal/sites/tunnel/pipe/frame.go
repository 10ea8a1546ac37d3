package pipe

import (
	"encoding/binary"
)

// A frame is an interface between releases. Its numbers are unsigned varints.
//
//	kindData    position  arrived  consumed  bytes, or none
//	kindFinish  position  arrived  consumed
//	kindAbort   the reason as text
//
// The finish of a stream takes one position. Arrived and consumed are positions in the opposite stream.
const (
	kindData byte = 1 + iota
	kindFinish
	kindAbort
)

// MaxTextBytes bounds the text that the other end can put into a log.
const MaxTextBytes = 400

type frame struct {
	kind                        byte
	position, arrived, consumed uint64
	data                        []byte
}

func (f frame) encode() []byte {
	b := append(make([]byte, 0, len(f.data)+32), f.kind)
	for _, number := range []uint64{f.position, f.arrived, f.consumed} {
		b = binary.AppendUvarint(b, number)
	}
	return append(b, f.data...)
}

// decode takes a message for which IsFrame is true.
func decode(message []byte) (f frame, ok bool) {
	f.kind, f.data = message[0], message[1:]
	if f.kind == kindAbort {
		return f, true
	}
	for _, number := range []*uint64{&f.position, &f.arrived, &f.consumed} {
		value, size := binary.Uvarint(f.data)
		if size <= 0 {
			return f, false
		}
		*number, f.data = value, f.data[size:]
	}
	return f, true
}

// IsFrame reports whether a message is for an End. No frame begins with a printable character, so other messages
// can use the same subject.
func IsFrame(message []byte) bool {
	return len(message) > 0 && message[0] >= kindData && message[0] <= kindAbort
}

// IsAbort reports whether a message ends a pipe.
func IsAbort(message []byte) bool { return len(message) > 0 && message[0] == kindAbort }

// AbortFrame returns the frame that ends the other end's pipe.
func AbortFrame(reason string) []byte { return append([]byte{kindAbort}, reason...) }
