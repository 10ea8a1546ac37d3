// Package deadletter stores the copies of the messages that consumers have given up.
//
// The state machine knows which letters wait, and stores each copy once (machine.Batch.DeadLetter). The
// [Mover] builds and proposes the copies while the node leads. If it cannot, it writes the obstacle into
// the log, so that every member's status shows it. [Check] validates the metadata of a request. The Mover
// checks the subject again, because streams change, and because restores and migrations are not checked.
// [Mover.Resend] stores a letter in its first stream again.
//
// While the node leads, the caller passes on every event, and calls Flush after each applied entry and
// each round. All calls come from the front end's goroutine.
package deadletter
