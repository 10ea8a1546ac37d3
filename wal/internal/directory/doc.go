// Package directory has the names in a store directory, and the formats of its small files: the
// pointer to the current store, the notes in the quarantine and the sync mark. It also moves and
// removes the two files of a store in an order that is safe against a crash.
//
//	lock               locked with flock; has the process ID, the SyncMark and each Bookmark
//	current            the Pointer, in the form of textfile.go
//	store-000007.db    the index of a store; the serial number only rises
//	store-000007.seg   its segment file
//	stage.db, .seg     a snapshot that is being received
//	quarantine/        quarantined stores, each with its Note: store-000006.db, .seg and .txt
//	*.tmp              unfinished files
//
// names.go lists the other names. The index gets its name first and loses it last, because only the index can say
// whether the store was ever used.
//
// # Which files stay
//
// wal.OpenDir judges each store by the serial number in the pointer:
//
//	the same number, and Pointer.Current            the store                                keep
//	a higher number                                 created or received, but never used      remove
//	a higher number, but opened and with a log      a backup's pointer was copied over it    quarantine
//	any other store                                 replaced or quarantined                  quarantine
//	stage.*, *.tmp                                  unfinished                               remove
//
// A store gets another number in the quarantine if its own number is taken.
//
// Without a readable pointer, all stores are quarantined, because a store's bytes need not show why it was given up.
// The new blank store reports their lineage as lost. An unreadable lineage counts as unknown, and never as a first
// start.
//
// A directory with other files and no store is refused. So is the directory of another cluster or member, unless it has
// never held a log and has no quarantine.
package directory
