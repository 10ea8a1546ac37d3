// Package wal keeps one node's state: the log with its messages, the hard
// state of Raft, the promise of the mesh, the checkpoint of the state machine
// and the identity under which all of this was acknowledged.
//
// A store is two files, in a directory that one process at a time may hold. The index is a bbolt
// file with a record for every entry, the bytes of recent small entries, and everything else. The
// segment file makes a commit durable with one append and one sync. It keeps the large entries, and
// the packs into which Store.Pack moves older small ones.
//
// # Parts
//
//	internal/segment    the segment file: frames, recovery, free blocks
//	internal/indexdb    the index: bbolt's transactions, the check before opening, free pages
//	internal/layout     the keys and values of the index
//	internal/pack       builds and reads packs, with compression
//	internal/seal       encrypts entries and the values of the checkpoint
//	internal/directory  names, the pointer to the current store, the sync mark
//	internal/snapshot   the chunks in which a store travels to another member
//	internal/pagecheck  reads bbolt's pages, to check and to salvage an index
//	internal/legacy     reads the single-file format of earlier releases
//	internal/fsys       system calls, and the differences between file systems
//
// This package joins them: commit.go and transaction.go write, reader.go reads, and space.go decides
// which file gets the free space, within the bounds of limit.go. relocation.go stores entries again, for
// packing.go and repair.go.
//
// # Directory and store
//
// OpenDir takes the directory's lock and refuses, by a clear error and without
// touching anything, a directory with the state of another cluster or member, of a format that
// it does not know, or one in use. Dir.Open opens the current store, creates a blank one when
// there is none, and migrates one of an earlier release. At most one Store of a Dir is open at a
// time; Activate and Quarantine need it closed.
//
// # Threads
//
// Store.Commit and Close are called by one goroutine at a time, but a second one may commit checkpoints
// and drops. Everything else may be called by any goroutine at any time, also during a Commit. Such
// commits, folds, Pack and Trim run one at a time, and frames are appended meanwhile (overlap.go).
// The function given to View must
// call neither View nor a method that writes: a read transaction
// inside another can wait for a writer that waits for the outer one. Keep a View
// short; space freed meanwhile is reused only after it. A Stage and an Export
// belong to one goroutine each. The package starts no goroutine and no timer.
//
// First, Last, Mark and Meta answer from memory with what is durable. They
// change when a Commit returns, and not before.
//
// # Corruption
//
// A read copies the bytes first and verifies them then, so the
// caller has exactly the bytes whose checksum was right. Whatever goes wrong with
// the files, while opening, reading or writing, is one thing, a *DamageError, and
// the store gives it for every call from then on. A store that failed once holds
// nothing that may be acknowledged, voted with or served: the node closes it,
// calls Dir.Quarantine and goes on as one that lost its state. There are two
// exceptions. After ErrDiskFull the store is as it was before the call. A *HoleError
// concerns only some data of an entry at or below the checkpoint: the store has forgotten
// nothing that it promised, and Store.Repair takes the bytes from another store.
//
// A file that somebody removes below an open store is not corruption: see ErrRemoved and
// Dir.Reattach. Of the files beside it see Dir.Attached and Dir.Mend.
//
// # Encryption
//
// With Options.Keys, entries and the values of the checkpoint are encrypted; the keys of its pairs are
// not. Callers and snapshots see only plaintext. A store names its key by an ID. Without that key the
// opening fails with ErrKey, which is no corruption. With it, a failed authentication is corruption.
//
// Each part describes its own format. docs/internals/storage.md has the argument for crashes.
package wal
