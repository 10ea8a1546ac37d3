// Package legacy reads stores of the single-file format, whose head record has the versions 3 to 5.
// It serves the migration and the offline tools, and never writes.
//
// Such a store has the buckets of today's index, with every entry in pieces. It differs in two ways:
//
//   - Small commits are frames in a journal, which is one value of the bucket "journal".
//   - A transaction that only added entries had a single sync. After a power loss its meta page can
//     be on the disk without all of its pages. The transaction before it then counts.
//
// Release 0.1 wrote this format. The first start of a later release migrates the store, and needs space for a second
// copy. Without that space the node exits, and release 0.1 can still run. Release 0.1 refuses a migrated directory.
package legacy
