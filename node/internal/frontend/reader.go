package frontend

import (
	"log/slog"

	"holdfast/node/machine"
)

// maxKeptBuffer is the largest buffer that a Reader keeps across a Trim, in bytes.
const maxKeptBuffer = 1 << 20

// Reader loads stored messages into one reused buffer.
type Reader struct {
	node   Node
	logger *slog.Logger
	buffer []byte
}

// NewReader returns a Reader that logs unreadable messages to logger.
func NewReader(node Node, logger *slog.Logger) *Reader { return &Reader{node: node, logger: logger} }

// Read loads a stored message, which is valid until the next call. It logs a failure and returns false.
func (r *Reader) Read(at machine.Location) (machine.Message, bool) {
	var m machine.Message
	raw, err := r.node.Read(r.buffer[:0], at)
	if err == nil {
		r.buffer = raw
		m, err = machine.DecodeMessage(raw)
	}
	if err != nil {
		r.logger.Error("stored message cannot be read", "index", at.Index, "offset", at.Offset, "error", err)
		return m, false
	}
	return m, true
}

// Trim frees the buffer if a large message has made it grow.
func (r *Reader) Trim() {
	if cap(r.buffer) > maxKeptBuffer {
		r.buffer = nil
	}
}
