package machine

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/validate"
)

// pause applies a pause command, which sets PauseUntil in the configuration. The zero time ends the
// pause. The front end enforces it.
func (c *Consumer) pause(encoded []byte) *server.ApiError {
	var request server.JSApiConsumerPauseRequest
	if err := command.DecodeJSON(encoded, &request); err != nil {
		return server.NewJSInvalidJSONError(err)
	}
	config := pausedConfig(c.config, &request)
	changed := !validate.EqualTime(c.config.PauseUntil, config.PauseUntil)
	c.keepConfig(config)
	c.changed.config = true
	c.touch()
	if changed {
		c.stream.machine.event(Event{Kind: EventConsumerPaused, Stream: c.stream, Consumer: c})
	}
	return nil
}

// pausedConfig returns a copy of a configuration with the pause of a request.
func pausedConfig(old *server.ConsumerConfig, request *server.JSApiConsumerPauseRequest) *server.ConsumerConfig {
	config := *old
	config.PauseUntil = nil
	if !request.PauseUntil.IsZero() {
		until := request.PauseUntil.UTC()
		config.PauseUntil = &until
	}
	config.Metadata = validate.SetLevel(config.Metadata, validate.ConsumerLevel(&config))
	return &config
}

// PausedUntil is the time before which nothing is to be delivered, in
// nanoseconds since 1970, or 0.
func (c *Consumer) PausedUntil() int64 {
	until := c.config.PauseUntil
	if until == nil || until.IsZero() {
		return 0
	}
	if until.After(time.Unix(0, MaxStamp)) { // UnixNano could overflow
		return MaxStamp
	}
	return max(until.UnixNano(), 0)
}
