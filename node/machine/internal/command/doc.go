// Package command defines the format of the state machine's log entries. Batch encodes commands,
// and the Read functions decode their parts. The package knows nothing of the replicated state.
//
// The data of an entry is a batch:
//
//	+---------+---------------------+-----------+-----------+--
//	| version | timestamp (8 bytes) | command 0 | command 1 | ...
//	+---------+---------------------+-----------+-----------+--
//
//	command: | opcode | length of the body (uvarint) | body |
//
// The position of a command in its batch is its slot. A Read function reports malformed input by
// failing its protocol.Reader, so the caller must check the reader before it uses a result.
// Decoded byte slices alias the entry.
package command
