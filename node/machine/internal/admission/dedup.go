package admission

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/ram"
)

// checkID deduplicates a publish by its header Nats-Msg-Id. It returns the sequence of an earlier
// message with that ID in the duplicate window, or 0. In an atomic batch a duplicate is an error.
func (c *Checker) checkID(id []byte, batch *AtomicBatch) (uint64, *server.ApiError) {
	seq, duplicate := c.ids.Find(id, c.stream.Now())
	switch {
	case batch != nil && (duplicate || batch.ids[string(id)]):
		return 0, server.NewJSAtomicPublishContainsDuplicateMessageError()
	case duplicate:
		return seq, nil
	case batch != nil:
		ram.SetIn(&batch.ids, string(id), true)
	}
	return 0, nil
}
