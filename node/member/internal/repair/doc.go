// Package repair fills the holes of a store from the other members. A hole is a range of unreadable
// bytes in an entry at or below the store's checkpoint. Section 7.1 of docs/internals/argument.md says
// why a member with holes keeps its vote, and docs/internals/repair.md describes the protocol.
//
// The [Repairer] learns of holes from wal.Store.Holes, whoever has met them. Each entry with holes goes
// through passes:
//
//	asking ──► storing ──► searching ──► resting ──► the next pass
//	              │            │
//	           repaired      unused
//
//	asking     the linked members send what they have of the missing bytes (fetch.go, respond.go)
//	storing    the store reads the entry again, and stores it with these bytes (store.go)
//	searching  the index is searched for messages in the remaining holes; a leader declares them lost
//	           if two passes in a row have shown that no member has the bytes (loss.go)
//	resting    a message needs the bytes, so another pass follows, after a growing pause
//	unused     no message needs the bytes, so the entry causes no more work
//
// Nothing here is durable. After a restart, the scrub and the readers find the holes again.
//
// A session passes frames and links to its Repairer and ticks it, in every role and also while its
// store is frozen or blank.
package repair
