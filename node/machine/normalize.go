package machine

import (
	"cmp"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/mqtt/mqttlog"
	"holdfast/node/machine/internal/normalize"
	"holdfast/node/machine/internal/validate"
	"holdfast/node/machine/internal/wildcard"
)

// Limits are the limits in the node's configuration. They apply before a command is proposed and
// never in Apply, because nodes may have different limits.
type Limits = normalize.Limits

// NormalizeStream returns a copy of a requested configuration with the defaults filled in, or the
// reason why it is invalid. With pedantic set, it rejects values that it would otherwise correct.
func NormalizeStream(requested *server.StreamConfig, limits Limits, pedantic bool) (*server.StreamConfig, *server.ApiError) {
	config, err := normalize.Stream(requested, limits, pedantic)
	if err == nil {
		err = cmp.Or(checkFollowDeletes(config), checkSubjectList(config, mqttlog.FeedKey, "commands.> settings.>"), checkExpectation(config),
			checkRecordSender(config))
	}
	if err != nil {
		return nil, err
	}
	return config, nil
}

func checkFollowDeletes(config *server.StreamConfig) *server.ApiError {
	switch value, isSet := config.Metadata[FollowDeletesKey]; {
	case !isSet || value == "false":
		return nil
	case value != "true":
		return validate.InvalidStream("metadata " + FollowDeletesKey + `: write "true" or "false"`)
	case config.Mirror == nil:
		return validate.InvalidStream("metadata " + FollowDeletesKey + ": only a mirror can follow deletes; remove the metadata")
	}
	return nil
}

// checkSubjectList checks a value of the metadata that has subjects with spaces between them.
func checkSubjectList(config *server.StreamConfig, key, example string) *server.ApiError {
	for subject := range strings.FieldsSeq(config.Metadata[key]) {
		isMistaken := strings.ContainsAny(subject, "#,") || strings.Contains(subject, "/+") || subject == "true" || subject == "false"
		if isMistaken || !wildcard.ValidFilter(subject) {
			return validate.InvalidStream(`metadata %s: %.100q is no subject; write subjects with spaces between them, as in %q`, key, subject, example)
		}
	}
	return nil
}

// NormalizeConsumer is NormalizeStream for a consumer of the given stream.
func NormalizeConsumer(requested *server.ConsumerConfig, stream *server.StreamConfig, limits Limits, pedantic bool) (*server.ConsumerConfig, *server.ApiError) {
	return normalize.Consumer(requested, stream, limits, pedantic)
}

// NormalizeConsumerOf is NormalizeConsumer for a request to an existing stream. It also applies the limit of
// the consumer's tier, and the default lifetime of an ephemeral consumer.
func NormalizeConsumerOf(s *Stream, requested *server.ConsumerConfig, limits Limits, pedantic bool) (*server.ConsumerConfig, *server.ApiError) {
	return normalizeConsumerOf(s, requested, s.config, limits, pedantic)
}

// NormalizeDeclaredConsumer is NormalizeConsumerOf for a definition. An existing consumer does not inherit a
// limit that it has not had so far, because the definition of an older consumer could not say that it has none.
func NormalizeDeclaredConsumer(s *Stream, requested *server.ConsumerConfig, limits Limits) (*server.ConsumerConfig, *server.ApiError) {
	stream := *s.config
	if c := s.Consumer(cmp.Or(requested.Durable, requested.Name)); c != nil {
		if requested.InactiveThreshold == 0 && c.config.InactiveThreshold == 0 {
			stream.ConsumerLimits.InactiveThreshold = 0
		}
		if requested.MaxAckPending == 0 && c.config.MaxAckPending == 0 {
			stream.ConsumerLimits.MaxAckPending = 0
		}
	}
	return normalizeConsumerOf(s, requested, &stream, limits, false)
}

func normalizeConsumerOf(s *Stream, requested *server.ConsumerConfig, stream *server.StreamConfig, limits Limits, pedantic bool) (*server.ConsumerConfig, *server.ApiError) {
	if limit := s.TierMaxAckPending(requested); limit > 0 && (limits.MaxAckPending <= 0 || limit < limits.MaxAckPending) {
		limits.MaxAckPending = limit
	}
	config, err := normalize.Consumer(requested, stream, limits, pedantic)
	if err == nil && config.Durable == "" && config.InactiveThreshold == 0 {
		config.InactiveThreshold = server.JsDeleteWaitTimeDefault
	}
	return config, err
}

// Replicas returns the number of replicas that clients see, or 0 for that of the stream. It differs from the configured one
// if the stream's replicas or retention no longer allow that. JetStream then changes the consumer too.
func (c *Consumer) Replicas() int {
	own, stream := c.config.Replicas, c.stream.config
	if own > stream.Replicas || (own > 0 && stream.Retention != server.LimitsPolicy) {
		return stream.Replicas
	}
	return own
}

// CheckFilters rejects a new stream if its mirror or a source has a malformed filter.
func CheckFilters(c *server.StreamConfig) *server.ApiError { return normalize.CheckFilters(c) }

// ValidGroup reports whether name is valid for a priority group.
func ValidGroup(name string) bool { return normalize.ValidGroup(name) }
