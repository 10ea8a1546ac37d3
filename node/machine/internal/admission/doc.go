// Package admission decides whether a stream stores a publish: it checks sizes and limits, duplicates,
// expected sequences, preconditions, the headers of counters, rollups and schedules, and the chunks of objects.
//
// A Checker reads the stream's components and changes none of them. It only charges its searches to
// the entry's work budget, and tracks the messages of an atomic batch. The caller stores a message
// that passes, before it checks the next one outside that batch. CheckAtomic checks a whole batch, which
// may have messages for all streams of an atomic group.
package admission
