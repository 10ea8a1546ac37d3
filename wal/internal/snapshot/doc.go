// Package snapshot is the format in which a store travels to another member: a sequence of
// checksummed chunks. An [Intake] verifies the chunks and hands their content to a [Sink].
// The format does not depend on where a store keeps an entry. The package does no I/O.
//
// A snapshot has a checkpoint, the entries up to it, and the later entries that were committed at its start. chunk.go
// draws the format. Pairs and pieces are as in a store without a key, and a large entry travels in pieces too. The
// forms let the receiver pack and compress the same entries as the sender, so that it needs no more space.
//
// Backups consist of chunks, so every released version must stay readable.
package snapshot
