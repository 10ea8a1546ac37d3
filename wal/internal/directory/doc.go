// Package directory has the names in a store directory, and the formats of its small files: the
// pointer to the current store, the notes in the quarantine and the sync mark. It also moves and
// removes the two files of a store in an order that is safe against a crash.
package directory
