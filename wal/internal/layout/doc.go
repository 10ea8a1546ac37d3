// Package layout encodes and checks the keys and values of a store's index: the head and
// checkpoint records, marks, pairs, the pieces of small entries and the references to large ones.
// It also has the arithmetic of extents. It does no I/O.
//
// All checksums are CRC32C. Integers are little-endian, except in keys that must sort.
//
// In the drawings, a number is a size in bytes, and BE means big-endian. A lineage and an attempt are an epoch and an
// ID of 8 bytes each. The index has these buckets:
//
//	head        the Head record
//	checkpoint  the Checkpoint record
//	pieces      the pieces of small entries (piece.go), and the references to large entries (entry.go)
//	packs       a record for each Pack
//	marks       the term and lineage of the entries from one index on
//	pairs       the state machine's checkpoint
//
//	mark  key    | index 8 BE |
//	      value  | term 8 | lineage 16 | checksum of key and value 4 |
//	pair  key    | the state machine's key |
//	      value  | checksum of the key's length, the key and the value 4 | the state machine's value |
//
// The head and checkpoint records end with a checksum over their name and content.
package layout
