// Package msgstore is the set of live messages of one stream. The bytes of the messages stay in the
// log; the store knows where they are.
//
// A Store owns the stream's message index, its subject table, its counters, and the messages that a
// rollup has replaced. It keeps them consistent with each other and with the accounting of log space.
// It knows nothing of consumers, limits or admission: the caller decides which messages come and go,
// and includes a stream that it changed in the next checkpoint.
package msgstore
