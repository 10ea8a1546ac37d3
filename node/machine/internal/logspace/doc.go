// Package logspace accounts for the space of the log: which entries hold live messages, and how much
// of the log those messages use. It decides when an entry may be dropped and when compaction is due.
//
// A Table owns the counts for all streams. The caller reports every message that it stores, moves
// or removes. A checkpoint holds only the sizes of segments. After a restart, the caller rebuilds
// the counts from the message index with RestoreMessage.
//
// [Erasures] records the entries that are to leave the log early, because they have an erased message.
package logspace
