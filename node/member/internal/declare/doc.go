// Package declare applies the definitions in the members' files to the cluster.
//
// The leader asks every linked member for its definitions (exchange.go), and finds those that a majority of
// the members have (tally.go). It compares each with the state, and hands the ones that need a change to the
// JetStream API (pass.go). It reports the remaining problems to all members, for their status.
//
// Two rules keep a leader from undoing anything:
//
//   - A member's file counts only if the member has sent it during this tenure. If an earlier leader has applied
//     an edit, a majority had that edit before this tenure began. So no majority can respond with the old text,
//     unless the operator has put it back.
//   - The state records the digest of each applied definition, in the same entry as the change. A definition
//     with that digest is not applied again, so a client's later change stays.
//
// A new stream takes no message until its declared consumers exist (incomplete.go).
//
// A cluster without definitions sends no frame. The [File] belongs to the process, and a [Keeper] to one session.
package declare
