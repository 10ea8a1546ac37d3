// Package machine is the replicated state machine: streams, the index of their messages, and
// consumers. It is pure. Log entries go in and results come out. It uses no clock, file, socket,
// goroutine, lock or randomness, so all nodes that applied the same entries have the same state
// (Digest).
//
// # What the caller owes
//
// One goroutine owns a Machine. It calls Apply for every entry of kind batch and Pass for every
// other entry, once each and in log order. Batch builds the entries.
//
// The leader gives each entry a timestamp. It must be at least the previous timestamp plus the
// previous entry's number of slots. Message times (timestamp plus slot, in nanoseconds) are then
// unique and ascending. Every node raises a lower timestamp to that minimum.
//
// Batches carry validated configurations. Before a command is proposed, NormalizeStream and
// NormalizeConsumer apply the defaults and the checks that depend on the request alone. Apply makes
// the checks that depend on the state, such as whether a name is in use or a field may change.
//
// The meaning of an entry or a checkpoint depends on no third-party code. Only internal/normalize
// calls the NATS server's checks. All other code uses the server's types as plain data, and its
// error constructors for responses. The architecture test enforces this.
//
// # What the caller gets
//
// Apply returns one Result for each command, in slot order, with the server.ApiError that JetStream
// would return. Events report everything else that happened. A command that names a deleted stream
// or consumer changes nothing; it gets "not found" and an EventStale.
//
// The machine does not copy messages. Its index has the Location of each message in the log: entry,
// offset and size. The caller reads those bytes and decodes them with DecodeMessage. It may drop an
// entry from the log when Dead reports it. A Location is valid until the next entry is applied,
// because log compaction may move the message (compaction.go).
//
// # Durability
//
// Checkpoint returns the changes since the previous call as key and value pairs. Applied in order,
// the pairs of all checkpoints are the state. Restore reads them, and the caller then applies the
// later entries again. One write must carry both the checkpoint and the entries that Dead reported
// right after it, because an entry must stay while the durable index refers to it.
//
// # Messages that events call for
//
// If a stream stores an advisory, a republished message or a push delivery, the entry that causes the
// message leaves a Notice in the account's Outbox. The leader proposes the message; see internal/outbox.
// So does a device's message that a stream republishes to MQTT sessions.
//
// # Cursors
//
// A member may keep consumers without acks outside the replicated state. They only read; see cursor.go.
//
// # Where things are
//
// This package applies commands and keeps consumers in step with messages. The components below
// internal/ own the rest of the state, and none of them imports this package:
//
//	command, pubheader, msgttl     the format of entries, and the headers of a publish
//	normalize, validate            configurations: before they are proposed, and when they are applied
//	admission                      whether a publish is stored
//	dedup                          the duplicate window
//	quota                          the limits of an account
//	msgstore                       the live messages of a stream, built on msgindex and subjecttable
//	logspace                       which entries are dead, and when compaction is due
//	position, inflight             where a consumer is in its stream, and its unacknowledged deliveries
//	keyorder                       the keys of a consumer with order per key
//	deadletter                     the reasons and totals of a consumer's dead letters
//	schedules, sources, fastbatch  message schedules, positions of sources, fast-ingest batches
//	outbox                         the notices of messages that events call for
//	declaredloss                   the record of the messages that were declared lost
//	consumerloss                   the messages that a consumer has lost, by cause
//	ledger                         the refusals of a stream, and the losses that no present consumer has
//	streaming                      the clients, channels and subscriptions of NATS Streaming
//	mqtt                           the sessions, queues, wills and retained messages of MQTT
//	checkpoint                     the keys and values of the durable state
//	workbudget                     the bounds on the work of one entry
//	wildcard, schema               subject matching, and the JSON formats
//	idset, timers, nanos, ram      small data structures and constants
//
// A publish goes through publish.go, then admission, then msgstore. Messages leave by max_age.go,
// expiry.go (TTLs), remove.go (limits and purges), rollup.go, cleanup.go and loss.go. consumer_loss.go
// counts those that a consumer has not acknowledged, and outcome.go those that do not arrive. intake.go restores a backup, and migration.go copies
// a stream from another system. identity.go renews the identities of streams at a founding, and
// reassign.go moves streams to another account.
package machine
