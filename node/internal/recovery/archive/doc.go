// Package archive keeps a continuous copy of the log in a store of objects, and restores the state of any moment.
//
// The state machine is deterministic, and entries carry their time. So a base, which is an incremental backup, and
// the segments with the entries after it give the state at any later time. Objects never change, and their names say
// how they fit together (names.go). docs/internals/archive.md has the format and the reasons.
//
// # The promise
//
// For every time that [Reader.List] shows, [Reader.Restore] gives exactly the log that the cluster had applied by
// then. If objects are missing or corrupt, it does that or fails with an [Incomplete], which names them and the latest
// time that still works. A cluster removes only objects whose entries its own log contains, or has lost in a founding.
//
// While a member's own [Writer] reports neither an error nor a lag, its archive restores the member's state into a store
// of the same size. A base stays until its successor is complete, however full the disk is. For that, a full directory
// also gives up the entries that a restore has left behind (space.go).
//
// # Writing
//
// A [Writer] has one goroutine and one target. The event loop passes each new [Position] to [Writer.Follow], which
// never blocks, and keeps the log for [Writer.Holds] within its own bound. At an orderly stop, the node calls
// [Writer.Verify] while the loop still runs, and [Writer.Close] after the last Follow and before it closes the store.
// Close writes the remaining entries.
//
// # Reading
//
// [Read] lists the objects. [Reader.Summary] then describes the newest chain without reading any object.
// [Reader.Restore] makes a store directory of a [Goal], as wal.Restore does of a backup. [Reader.Stage] reads the
// newest intact state for a running node.
package archive
