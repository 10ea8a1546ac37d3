// Package record keeps a member's record: a small file outside the store and the archive, which says which cluster the
// member has served, and where that data lies. Without it, a blank store looks the same at a new site and at a site whose
// disk is missing.
//
// The rule: a site that has served never comes back empty, or older, unnoticed. It has two halves.
//
//   - While the data may be elsewhere, a blank member refuses an empty founding ([Keeper.Doubt]; rule P13).
//   - A member that serves a log without the recorded position reports a [Loss], unless an operator has chosen that log.
//
// The record is evidence, and no vote. A missing, stale, corrupt or unwritable record never stops a member that has a
// good store or archive. It is written when the member begins to serve, at a founding, at a restore, when the archive
// gets another place, and at an orderly stop. It never changes with traffic.
package record
