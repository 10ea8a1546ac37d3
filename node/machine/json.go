package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/schema"
)

// replicated are the types that entries and checkpoints hold as JSON.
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

// encodeJSON returns nothing for a value that cannot be encoded (a policy
// outside its range); Apply answers such a command with an error.
func encodeJSON[T replicated](value *T) []byte {
	data, err := formatOf(value).Encode(value)
	if err != nil {
		return nil
	}
	return data
}

func decodeJSON[T replicated](data []byte, value *T) error {
	return formatOf(value).Decode(data, value)
}
