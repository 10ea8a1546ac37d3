// Package layout encodes and checks the keys and values of a store's index: the head and
// checkpoint records, marks, pairs, the pieces of small entries and the references to large ones.
// It also has the arithmetic of extents. It does no I/O.
//
// All checksums are CRC32C. Integers are little-endian, except in keys that must sort.
package layout
