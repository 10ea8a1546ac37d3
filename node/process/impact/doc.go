// Package impact compares a running node with edited files. It asks about outcomes, and knows no list of edits:
//
//   - Does the next boot open the data that is served now, and which messages go? Package forecast has those rules.
//   - Can the clients (ports.go, certificates.go), the members (members.go) and the sites (sites.go) that connect now still connect?
//   - Does anybody get in who needs a login now (opening.go)?
//   - Does the next start work (rehearsal.go, access.go)?
//   - Can the bucket of the archive still be reached (bucket.go)?
//
// Whoever can read the files makes a [Proposal] of them: `holdfast check`, a step of `holdfast deploy`, or the node
// itself in a reload. The node's [Judge] compares it with what runs, so all three get the same words.
//
// A fault that the running files have too is never a reason to refuse an edit. A start asks nothing here.
// The comparison cannot know whether the settings of gateways are right, and it assumes that an absent member has the same files.
package impact
