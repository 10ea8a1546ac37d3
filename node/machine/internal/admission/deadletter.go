package admission

import (
	"errors"
	"math"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/pubheader"
)

// CheckLetter returns the reason why the stream would not keep the copy of a dead letter now, or nil.
// Unlike a publish, a copy is also refused if the stream would acknowledge it and then discard it at once.
func (c *Checker) CheckLetter(message *command.Message) *server.ApiError {
	content := command.ContentOf(message, command.OpPublishHeader)
	switch limit := c.config.MaxBytes; {
	case len(message.Header) == 0:
		return server.NewJSBadRequestError()
	case len(message.Header) > math.MaxUint16:
		return server.NewJSStreamHeaderExceedsMaximumError()
	case limit > 0 && c.messages.Size(len(message.Subject), content) > uint64(limit):
		return server.NewJSStreamMessageExceedsMaximumError()
	case c.stream.Unwanted(message.Subject):
		return server.NewJSStreamStoreFailedError(errors.New("it has interest retention, and no consumer for the subject"))
	}
	_, err := c.Check(message, &pubheader.None, &command.NoPrecondition, content, nil)
	return err
}
