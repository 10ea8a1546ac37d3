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
//
// Each opcode is declared with the fields of its body. An entry is proposed only if it fits into a frame between
// members.
//
// # The ranges of counters
//
//	the log index in an Incarnation   48 bits   890 years at 10,000 entries a second
//	a slot                            16 bits   a batch has at most 65,535 commands
//	a sequence                        64 bits   clients use 63, which last 29,000 years at 10 million a second
//	the deliveries of one message     32 bits   the count saturates
//	a message's offset and size       32 bits   the size of an entry bounds them
//	a time to live, in seconds        32 bits   136 years
//
// A timestamp counts nanoseconds since 1970. The log's clock stops at the year 2200, and messages are then one
// nanosecond apart. A deadline after 2262 never expires.
package command
