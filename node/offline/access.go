package offline

import "holdfast/wal"

// Access is what a command may do with an encrypted store. The zero value suits a store that is not
// encrypted. A command fails with wal.ErrKey, and changes nothing, if the store's key is missing.
type Access struct {
	// Keys are tried on the store. No command changes the key of a store.
	Keys wal.Keys
	// PlainExport allows Inspect to export the messages of an encrypted store.
	PlainExport bool
}
