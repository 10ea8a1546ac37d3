// Package snapshot is the format in which a store travels to another member: a sequence of
// checksummed chunks. An [Intake] verifies the chunks and hands their content to a [Sink].
// The format does not depend on where a store keeps an entry. The package does no I/O.
package snapshot
