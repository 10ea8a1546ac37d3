package rights

import "holdfast/internal/header"

// callerField has a fixed place, so that no other line of a client's header can stand in for it.
const callerField = "Holdfast-Caller"

// Mark returns a copy of a header, which may be nil, that names the caller. It drops the status in the first line.
func Mark(block, caller []byte) []byte { return header.Prepend(block, callerField, caller) }

// Unmark returns a copy of a marked header without the caller.
func Unmark(block []byte) []byte { return header.WithoutPrepended(block) }

// WithoutClaims returns a client's header without the fields in which the client names a caller itself. It removes all of them,
// because a later change of the header could bring any line to the place of the mark.
func WithoutClaims(block []byte) []byte {
	if len(block) == 0 || header.Index(block, callerField) < 0 {
		return block
	}
	return header.Without(block, callerField)
}

// callerOf returns the name in a header, and false if the header has no mark.
func callerOf(block []byte) (name []byte, marked bool) { return header.Prepended(block, callerField) }

// scheduleOwnerField names the restricted user who has published a schedule. Every release leaves the fields with its
// prefix out of the messages that the schedule produces.
const scheduleOwnerField = "Nats-Schedule-Owner"

// MarkSchedule returns a copy of a schedule's header that names its owner.
func MarkSchedule(block, owner []byte) []byte {
	if marked, found := header.Replace(block, scheduleOwnerField, owner); found {
		return marked
	}
	return header.Prepend(block, scheduleOwnerField, owner)
}
