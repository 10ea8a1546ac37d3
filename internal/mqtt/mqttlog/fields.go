package mqttlog

import (
	"encoding/binary"

	"holdfast/protocol"
)

// fields is an encoding that grows.
type fields []byte

func (f fields) number(n uint64) fields { return binary.AppendUvarint(f, n) }

func (f fields) flag(set bool) fields {
	if set {
		return append(f, 1)
	}
	return append(f, 0)
}

func (f fields) texts(all ...string) fields {
	for _, text := range all {
		f = protocol.AppendText(f, text)
	}
	return f
}

// ReadText decodes the result of protocol.AppendText.
func ReadText(r *protocol.Reader) string { return string(r.Bytes(r.Uvarint())) }

// ReadAtMost decodes a number, and fails if it is above most.
func ReadAtMost(r *protocol.Reader, most uint64) uint64 {
	n := r.Uvarint()
	if n > most {
		r.Fail()
		return 0
	}
	return n
}

// ReadQoS decodes a quality of service.
func ReadQoS(r *protocol.Reader) byte { return byte(ReadAtMost(r, 2)) }
