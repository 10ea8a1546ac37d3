// Package backup is the file of `holdfast backup`, and its way from a node to the operator's disk.
//
// A backup is a snapshot of one member's store, as a leader sends it to a blank member, in
// compressed and checksummed blocks. format.go draws the format. The node's monitor sends the
// finished file (handler.go), slowly while clients publish (pace.go). The command checks it on the
// way (copy.go), and gives it its name when it is complete (file.go). A [Reader] returns the
// snapshot's chunks for a restore. The command may encrypt the file (age.go). Every
// part holds one block at a time.
//
// A [Dir] holds many backups that share their files of entries. The command posts the newest manifest
// (manifest.go) to the node. The node decides which files serve again (plan.go), and sends only the
// checkpoint and the other entries (increment.go). The command writes them (diradd.go), and removes old
// backups by their number (dirprune.go) and for lack of space (dirspace.go).
// A restore joins the files into one snapshot (dirread.go).
//
// A [Rotation] keeps the last whole file of each chain (rotation.go). The node says where a chain ends (tip.go).
//
// A [Series] makes the same increments inside the node, as the bases of an archive (series.go).
//
// # A directory
//
//	checkpoints/NAME          a snapshot without entries
//	entries/FIRST-LAST-HASH   a part: about 4 MiB of entries before compression, with their forms
//	manifests/NAME            JSON in one Zstandard frame; it lists the parts, and the entries used of each
//	lock                      locked with flock
//	unfinished.tmp            the file that is being written
//
//	NAME   number, chain and time: 000012-chain1-20270102T030000Z
//	HASH   covers the level, the recipients, the indexes, the last entry's lineage and term, the samples and the holes
//
// A checkpoint and a part have the blocks of a backup file, and are wrapped in age if there are recipients. dirfile.go
// draws the trailer of each file.
//
// No crash may leave a manifest without its data. So each file is synced and then renamed, the manifest last. Pruning
// removes manifests first, and data only after a sync.
//
// A part is reused only while the node has at least half of its bytes. So a backup refers to at most twice the node's
// entries. After an erasure, an older part is reused only while the node has all its entries.
package backup
