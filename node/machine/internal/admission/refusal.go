package admission

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/losscause"
)

// refusal is an error that loses a message. A failed condition, such as an expected sequence, is none, because the
// publisher has asked for it. The error's own fields belong to the NATS server, so no state may depend on them.
type refusal struct {
	err   *server.ApiError
	cause losscause.Cause
	entry uint64 // the leader also checks messages between two entries
}

// limitCauses has the results of checkLimits.
var limitCauses = map[error]losscause.Cause{
	server.ErrMaxMsgs:           losscause.MaxMsgs,
	server.ErrMaxBytes:          losscause.MaxBytes,
	server.ErrMaxMsgsPerSubject: losscause.MaxPerSubject,
}

// refuse notes the cause of an error, and returns the error.
func (c *Checker) refuse(cause losscause.Cause, err *server.ApiError) *server.ApiError {
	c.refusal = refusal{err, cause, c.stream.Entry()}
	return err
}

// CauseOf returns the cause of the error that the last check in this entry has returned. It reports false if the error is no refusal.
func (c *Checker) CauseOf(err *server.ApiError) (losscause.Cause, bool) {
	return c.refusal.cause, err == c.refusal.err && c.refusal.entry == c.stream.Entry()
}
