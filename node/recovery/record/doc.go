// Package record keeps a member's record: a small file outside the store and the archive, which says which cluster the
// member has served, and where that data lies. Without it, a blank store looks the same at a new site and at a site whose
// disk is missing.
//
// A site that has served never comes back empty, or older, unnoticed. It never returns by itself to a history that its
// operator has left, and never waits for data that is known not to have existed.
//
//   - While the data may be elsewhere, a blank member refuses an empty founding (rule P13). decide.go has the table, and
//     start.go asks it about the present start and about the next one.
//   - A sole member does not start with a store that is both in another place and provably older (older.go).
//   - A member that serves a log without the recorded position reports a [Loss], unless an operator has chosen that log.
//
// The record is evidence, and no vote. A missing, stale, corrupt or unwritable record never stops a member that has a
// good store or archive. It is written when the member begins to serve, at a founding, at a restore, when the store or the archive
// gets another place, with the first user, at an operator's consent, at an orderly stop, and at the start of an unused member.
// It never changes with traffic.
package record
