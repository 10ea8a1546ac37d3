package admission

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/consumerloss"
)

// refusal is an error that loses a message. A failed condition, such as an expected sequence, is none, because the
// publisher has asked for it. The error's own fields belong to the NATS server, so no state may depend on them.
type refusal struct {
	err   *server.ApiError
	cause consumerloss.Cause
	entry uint64 // the leader also checks messages between two entries
}

// limitCauses has the results of checkLimits.
var limitCauses = map[error]consumerloss.Cause{
	server.ErrMaxMsgs:           consumerloss.MaxMsgs,
	server.ErrMaxBytes:          consumerloss.MaxBytes,
	server.ErrMaxMsgsPerSubject: consumerloss.MaxPerSubject,
}

// refuse notes the cause of an error, and returns the error.
func (c *Checker) refuse(cause consumerloss.Cause, err *server.ApiError) *server.ApiError {
	c.refusal = refusal{err, cause, c.stream.Entry()}
	return err
}

// CauseOf returns the cause of the error that the last check in this entry has returned. It reports false if the error is no refusal.
func (c *Checker) CauseOf(err *server.ApiError) (consumerloss.Cause, bool) {
	return c.refusal.cause, err == c.refusal.err && c.refusal.entry == c.stream.Entry()
}
