package publish

import (
	"bytes"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

// maxDeletionBytes bounds the header and payload of a deletion. That of an object repeats its description.
const maxDeletionBytes = 16 << 10

// takeDisk charges the space for a client's message. Clients delete a key or an object by a publish, which has to work in a full store.
func (p *Publisher) takeDisk(s *machine.Stream, m *frontend.Message, diskBytes int64) bool {
	if p.Admission.TakeDiskFor(s, diskBytes) {
		return true
	}
	if !isDeletion(s, m) {
		return isOverwrite(s, m) && p.Admission.TakeOverwrite(diskBytes)
	}
	use := frontend.ForHistory
	if s.Config().MaxMsgsPer == 1 || natsheader.Index(m.Header, server.JSMsgRollup) >= 0 {
		use = frontend.ForState
	}
	return p.Admission.TakeReserve(diskBytes, use)
}

// isOverwrite reports whether a message is for a key that its bucket has.
func isOverwrite(s *machine.Stream, m *frontend.Message) bool {
	if !strings.HasPrefix(s.Name(), "KV_") {
		return false
	}
	_, exists := s.LastOfLiteral(string(m.Subject))
	return exists
}

// isDeletion reports whether a message marks a key or an object of the stream as deleted.
func isDeletion(s *machine.Stream, m *frontend.Message) bool {
	var isMarker bool
	switch {
	case len(m.Header)+len(m.Payload) > maxDeletionBytes:
	case strings.HasPrefix(s.Name(), "KV_"):
		isMarker = len(m.Payload) == 0 && natsheader.Index(m.Header, wire.OperationHeader) >= 0
	case strings.HasPrefix(s.Name(), "OBJ_"):
		_, value, _ := bytes.Cut(m.Payload, []byte(`"deleted":`))
		isMarker = natsheader.Index(m.Header, server.JSMsgRollup) >= 0 && bytes.HasPrefix(bytes.TrimSpace(value), []byte("true"))
	}
	if !isMarker {
		return false
	}
	_, exists := s.LastOfLiteral(string(m.Subject))
	return exists
}
