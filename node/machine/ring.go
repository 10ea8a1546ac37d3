package machine

import "github.com/nats-io/nats-server/v2/server"

// turnoverBytes is the default of max_payload. A stream that has discarded such a message is that far below
// its max_bytes.
const turnoverBytes = 1 << 20

// TurnsOver reports whether the stream is so close to its max_bytes that it discards about as many bytes
// as it takes, if it gets messages of that size.
func (s *Stream) TurnsOver(size int64) bool {
	limit := s.config.MaxBytes
	if s.config.Discard != server.DiscardOld || limit <= 0 || s.messages.Count() == 0 {
		return false
	}
	left := limit - int64(s.messages.Bytes())
	mean := int64(s.messages.Bytes() / s.messages.Count())
	return left <= max(size, mean, min(limit/8, turnoverBytes))
}
