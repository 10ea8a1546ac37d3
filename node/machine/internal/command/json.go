package command

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/schema"
)

// replicated lists the types that entries and checkpoints hold as JSON.
type replicated interface {
	server.StreamConfig | server.StreamSource | server.ConsumerConfig | ConsumerBackup |
		server.JSApiStreamPurgeRequest | server.JSApiConsumerPauseRequest | AccountLimits
}

func formatOf[T replicated](value *T) (format schema.Format) {
	switch any(value).(type) {
	case *server.StreamConfig:
		format = schema.Stream
	case *server.StreamSource:
		format = schema.Source
	case *server.ConsumerConfig:
		format = schema.Consumer
	case *ConsumerBackup:
		format = schema.ConsumerBackup
	case *server.JSApiStreamPurgeRequest:
		format = schema.PurgeRequest
	case *server.JSApiConsumerPauseRequest:
		format = schema.PauseRequest
	case *AccountLimits:
		format = schema.AccountLimits
	}
	return format
}

// EncodeJSON encodes a value in its format of package schema. It returns nil if a policy is out of
// range. Apply responds to such a command with an error.
func EncodeJSON[T replicated](value *T) []byte {
	data, err := formatOf(value).Encode(value)
	if err != nil {
		return nil
	}
	return data
}

// DecodeJSON decodes the result of EncodeJSON.
func DecodeJSON[T replicated](data []byte, value *T) error {
	return formatOf(value).Decode(data, value)
}

// MaxConfigBytes bounds the JSON of a stream's or a consumer's configuration, which is one value of
// a checkpoint.
const MaxConfigBytes = 8 << 20

// FitsCheckpoint reports whether a configuration can be encoded in at most MaxConfigBytes.
func FitsCheckpoint[T replicated](config *T) bool {
	size := len(EncodeJSON(config))
	return size > 0 && size <= MaxConfigBytes
}
