// Package mesh decides who belongs to the cluster. It founds lineages, lets members join them,
// replaces voters whose state is lost, and fences older lineages. It is pure: it has no clock,
// socket, file or goroutine, and the caller supplies its randomness.
//
// # Rules
//
// The argument (docs/internals/argument.md) states each rule in full, and shows why it is needed.
//
//   - P1 (status.go): A store reports only durable state, and never the same status twice.
//     ../docs/internals/argument.md#p1-a-status-is-durable-and-never-repeats
//   - P2 (lead.go): Each lineage runs Raft with stores as voters, and a batch is acknowledged only
//     when a majority of the members stores it.
//     ../docs/internals/argument.md#p2-each-lineage-runs-raft-over-stores
//   - P3 (promise.go): A store that promises a higher epoch never votes or acknowledges in its
//     lineage again.
//     ../docs/internals/argument.md#p3-a-promise-freezes-the-store
//   - P4 (join.go): A store joins a lineage by a snapshot, and only if that loses nothing that it
//     must keep.
//     ../docs/internals/argument.md#p4-a-store-joins-by-a-snapshot
//   - P5 (found.go, grant.go, electable.go): If no store can be elected, the best survivor founds a
//     lineage with a grant from every member.
//     ../docs/internals/argument.md#p5-the-best-survivor-founds-when-no-store-is-electable
//   - P6 (lead.go): A leader raises its epoch above foreign promises, so that their stores can join.
//     ../docs/internals/argument.md#p6-a-leader-bumps-above-foreign-epochs
//   - P7 (operator.go): An operator can found a lineage without some members, and can discard a
//     store.
//     ../docs/internals/argument.md#p7-an-operator-can-override
//   - P8 (start.go): A new process waits for all members before it votes, because its store may have
//     been rolled back.
//     ../docs/internals/argument.md#p8-a-new-process-distrusts-its-own-vote
//   - P9 (successor.go, removed.go): An old store that returns follows the lineage that a member founded
//     on its own, or stops if it cannot follow and that lineage has other members.
//     ../docs/internals/argument.md#p9-an-old-store-follows-its-successor
//   - P10 (outsider.go, visitors.go): Members found nothing while a node outside their list may have
//     newer data.
//     ../docs/internals/argument.md#p10-a-founding-waits-for-outsiders
//   - P11 (members.go, relist.go): The members change through the log, one at a time, towards the
//     list that the files agree on.
//     ../docs/internals/argument.md#p11-the-member-list-changes-through-the-log
//   - P12 (restored.go): A store that was restored from a backup starts a new cluster.
//     ../docs/internals/argument.md#p12-a-restored-store-starts-a-new-cluster
//   - P13 (archive.go, choice.go, record.go): A founding continues the newest state among the surviving stores
//     and the archives of blank members, and no state that an operator has left.
//     ../docs/internals/argument.md#p13-a-founding-continues-the-newest-state
//
// # Parts
//
// A [Core] acts for one store, and passes its inputs to parts. All parts share the env (env.go): the
// options, the clock, the store's state, the effects, and the memberList (members.go, peers.go,
// relist.go), which has a record for each peer. Each part owns the state of one job. It does not know
// the Core, and calls only the methods of parts that stand above it in this list:
//
//   - alarms (alarm.go) keeps the problems that need an operator.
//   - adviser (advice.go, outage.go) words the remedies.
//   - rollbacks (heard.go) detects stores that were rolled back.
//   - start (start.go) delays the first vote of a process.
//   - promises (promise.go) knows what the store has promised, and whether it may leave its lineage.
//   - joiner (join.go) chooses a snapshot and decides whether to install it.
//   - restorer (archive.go) has the member's archive read for a founding.
//   - granter (grant.go) responds to founders.
//   - founder (found.go, prospect.go) makes this store's attempts to found a lineage.
//   - succession (successor.go) makes the store give way to a later lineage.
//   - reporter (situation.go, transition.go, view.go) describes the node to people.
//   - steward (lead.go) does a leader's work for the other members.
//   - announcer (announce.go) sends the store's status to the peers.
//   - visitors (visitors.go, outsider.go) tells outsiders of another lineage that this lineage exists.
//
// The core is level-triggered. It derives its requests from its state, and repeats them every
// RetryTicks. So messages and proposals may be lost, repeated and reordered.
//
// # The owner's duties
//
// The owner passes in ticks, connections, messages, and the state of the store and of the replication
// core. After each input it takes the [Effects] and performs them. Safety depends on these duties:
//
//   - If anything in [Local] has changed, SetLocal comes before every other input. Local includes
//     writes that are not durable yet, so that no decision rests on a log that is about to change.
//   - StepDown and Freeze take effect before the other effects, and before the replication core gets
//     another input. A freeze is permanent.
//   - The replication core gets VoteFloor before each tick and message, and SkipTerms before its next
//     input.
//   - While the store is Halted, the replication core neither leads nor follows.
//   - Promise is written after all earlier writes, and Persisted reports it. A store remembers every
//     attempt that it has promised (Local.Granted). A fresh store has promised nothing.
//   - A message leaves only when all earlier writes are durable. Effects.AfterWrite also waits for
//     the Promise of the same effects.
//   - DropStage removes a staged snapshot before anything else is written or sent.
//   - Install and Activate are atomic, and nothing else is written to the store meanwhile. After
//     either, and after Reopen, the Core does nothing more, and the owner makes a new Core over the current store.
package mesh
