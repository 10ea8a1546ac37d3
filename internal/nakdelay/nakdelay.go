// Package nakdelay reads the time for which a consumer holds a message back after a nak that names no delay.
package nakdelay

import (
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// Key is the key in a consumer's metadata. Its value is a duration, such as "30s".
const Key = "holdfast.nak_delay"

// Of returns the delay of a consumer. A value that Check refuses counts as none, because earlier releases took any text.
func Of(config *server.ConsumerConfig) time.Duration {
	delay, _ := parse(config)
	return delay
}

// Check returns an error if a consumer has the Key with an invalid value.
func Check(config *server.ConsumerConfig) *server.ApiError {
	if _, isValid := parse(config); isValid {
		return nil
	}
	const badRequest = 400
	return &server.ApiError{
		Code: badRequest, ErrCode: uint16(server.JSConsumerCreateErrF),
		Description: fmt.Sprintf("%s: %.40q is no delay; write a duration such as 30s or 5m", Key, config.Metadata[Key]),
	}
}

func parse(config *server.ConsumerConfig) (delay time.Duration, isValid bool) {
	value, isSet := config.Metadata[Key]
	if !isSet {
		return 0, true
	}
	delay, err := time.ParseDuration(value)
	return max(delay, 0), err == nil && delay >= 0
}
