// Package indexdb manages a store's index: a bbolt file with a record for every entry, the bytes
// of small entries, the marks, the checkpoint and the hard state.
//
// The file is written only by bbolt's transactions, with their two syncs. This package adds what
// bbolt leaves to its user. [Check] verifies a file before bbolt sees it. [DB] turns panics and faults
// into errors, allocates the file's blocks before a transaction needs them, and returns the blocks of
// free pages to the file system. [Writer] keeps the totals by which a lost key is noticed.
//
// The file is mapped, so it may use only half of a limited address space. In a 32-bit process it has at most 512 MiB.
// That bound acts like a full disk, but large entries and packs do not count towards it.
package indexdb
