// Package seal encrypts the data of entries and the values of checkpoints. It does no I/O.
//
// The rest of the store treats sealed bytes like any others. So its checksums cover the ciphertext,
// and the opening decrypts nothing.
//
// A value of the checkpoint is one box, and so is a section of a pack. An unpacked entry is a row of
// boxes, each of which fills one piece of the stored entry, so a read decrypts only the pieces that it
// touches.
//
//	box  | cipher 1 | salt 11 | nonce 12 | ciphertext | tag 16 |
//
// A box has a subkey, which HKDF-SHA256 derives from the key, the cipher and the salt. Salt and nonce
// are random. They never follow from a position, because tails of the log are replaced, and a copied
// directory repeats its indices. The tag also covers the position, so a box cannot be moved.
//
// HKDF first derives a root from the secret, and then the key's ID and the subkeys from that root. A process draws a
// new salt at its start and after 32 GiB. It chooses the cipher for its processor, so one store may hold both ciphers.
//
// Records, marks and the keys of the index are not sealed. The key of a pair holds only a kind and numbers.
package seal
