package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/normalize"
)

// Limits are the limits in the node's configuration. They apply before a command is proposed and
// never in Apply, because nodes may have different limits.
type Limits = normalize.Limits

// NormalizeStream returns a copy of a requested configuration with the defaults filled in, or the
// reason why it is invalid. With pedantic set, it rejects values that it would otherwise correct.
func NormalizeStream(requested *server.StreamConfig, limits Limits, pedantic bool) (*server.StreamConfig, *server.ApiError) {
	return normalize.Stream(requested, limits, pedantic)
}

// NormalizeConsumer is NormalizeStream for a consumer of the given stream.
func NormalizeConsumer(requested *server.ConsumerConfig, stream *server.StreamConfig, limits Limits, pedantic bool) (*server.ConsumerConfig, *server.ApiError) {
	return normalize.Consumer(requested, stream, limits, pedantic)
}

// NormalizeConsumerOf is NormalizeConsumer for a request to an existing stream. It also applies the limit of
// the consumer's tier, and the default lifetime of an ephemeral consumer.
func NormalizeConsumerOf(s *Stream, requested *server.ConsumerConfig, limits Limits, pedantic bool) (*server.ConsumerConfig, *server.ApiError) {
	if limit := s.TierMaxAckPending(requested); limit > 0 && (limits.MaxAckPending <= 0 || limit < limits.MaxAckPending) {
		limits.MaxAckPending = limit
	}
	config, err := normalize.Consumer(requested, s.config, limits, pedantic)
	if err == nil && config.Durable == "" && config.InactiveThreshold == 0 {
		config.InactiveThreshold = server.JsDeleteWaitTimeDefault
	}
	return config, err
}

// CheckFilters rejects a new stream if its mirror or a source has a malformed filter.
func CheckFilters(c *server.StreamConfig) *server.ApiError { return normalize.CheckFilters(c) }

// ValidGroup reports whether name is valid for a priority group.
func ValidGroup(name string) bool { return normalize.ValidGroup(name) }
