// Package offline works with stores that no node runs on. It verifies a store, lists its streams
// and exports its messages, also from a corrupt or quarantined store. Import publishes an export to a
// running cluster, through a client.
//
// Compact and Rename write a store anew, and Restore creates one from a backup. The other functions
// change no store.
//
// # Exports
//
// With an intact checkpoint and log, an export has the live messages with their sequences. Otherwise nobody can tell
// which messages are live. The export then has every published message without a sequence, including deleted and
// refused messages. Uncommitted entries count too. Each line is a [Line] as JSON.
//
// Several exports are merged by the log's timestamp, which is unique within a stream and equal on all members.
//
// # Imports
//
//   - An import drops the headers that made a publish conditional or part of a batch, and repeated message IDs.
//     Counters get their totals, and a time to live starts again. Mirrors and sources refill from their origins.
//   - It names the messages that no publish can restore. These are copies that cannot be refilled, messages of streams
//     with a subject transform or of interest streams without consumers, and messages with headers that no client can
//     send.
//   - It never resends, because that could reorder messages. It stops if a stream does not respond.
//   - A stream becomes sealed or no_ack only when it is complete. Until then its metadata has holdfast.import.
//   - A repeated import goes on where the last one has stopped, and leaves a stream with other messages alone
//     (resume.go).
//   - With Choice.Add, it appends to such a stream (append.go).
//   - It records where it began and which sequences its copies got (record.go, copies.go). A repetition relies on
//     contents only for the copies that an import could not record, as after a lost connection.
//   - It appends a value only if the last message of its subject is older (values.go).
//   - An appended message neither removes a newer one, nor replaces it as the retained message of a site (newer.go).
package offline
