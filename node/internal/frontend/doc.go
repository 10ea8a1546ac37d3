// Package frontend holds the parts that every client protocol needs to use the replicated log.
// It knows no subject, request or response of any protocol.
//
// A front end serves one account. It owns one of each of these:
//
//   - A [Batcher] collects commands into batches, proposes them, and reports the result of
//     each command to the [Completion] that the front end supplied with the command.
//   - An [Admission] says whether the disks, the memory budget and the queue can take a command.
//   - A [Handoff] has the front end's [Role]. During a change of leader it holds the messages
//     that arrive, and forwards them to the next leader.
//   - [Barriers] and a [ReadQueue] for each kind of read make reads linearizable.
//   - A [Reader] loads stored messages.
//
// All front ends of a node share one [Queue], which orders their batches and holds the budgets.
//
// # What the caller owes
//
// One goroutine makes all calls, for all front ends of a Queue. The package has no goroutine,
// lock or clock of its own. To add a command, the caller
//
//  1. asks the Admission, if the command makes the state grow,
//  2. calls [Batcher.MakeRoom],
//  3. writes the command to [Batcher.Builder], and
//  4. calls [Batcher.Wait] or [Batcher.NoWaiter] once for each slot of the command.
//
// None of these steps allocates once the buffers have grown.
package frontend
