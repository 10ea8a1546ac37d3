package admission

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/ram"
)

// checkID deduplicates a publish by its header Nats-Msg-Id. It returns the sequence of an earlier
// message with that ID in the duplicate window, or 0. In an atomic batch a duplicate is an error.
func (c *Checker) checkID(h *pubheader.Headers, batch *AtomicBatch) (uint64, *server.ApiError) {
	id := h.ID
	seq, duplicate := c.ids.Find(id, c.stream.Now())
	switch {
	case batch != nil && (duplicate || batch.ids[string(id)]):
		return 0, server.NewJSAtomicPublishContainsDuplicateMessageError()
	case duplicate && c.isOtherRequest(h):
		const unprocessable = 422
		return 0, &server.ApiError{Code: unprocessable, ErrCode: uint16(server.JSBadRequestErr),
			Description: "a different request has used this Idempotency-Key; give each request its own key, such as a UUID"}
	case duplicate:
		return seq, nil
	case batch != nil:
		ram.SetIn(&batch.ids, string(id), true)
	}
	return 0, nil
}

// isOtherRequest reports whether a duplicate and the first message of its ID have different request digests. The window
// has no digests below their cluster level.
func (c *Checker) isOtherRequest(h *pubheader.Headers) bool {
	if len(h.RequestDigest) == 0 {
		return false
	}
	first, known := c.ids.Digest(h.ID)
	return known && first != pubheader.ParseSequence(h.RequestDigest)
}
