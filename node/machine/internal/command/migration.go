package command

import (
	"encoding/binary"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/protocol"
)

// The opcodes of a migration, each with the fields of its body.
const (
	OpBeginMigration  Opcode = 80 // account, creation time, StreamConfig
	OpRemoveRanges    Opcode = 81 // incarnation, pairs of a first and a last sequence
	OpSkipCopied      Opcode = 82 // incarnation, sequence, timestamp
	OpMigrateConsumer Opcode = 83 // incarnation of the stream, creation time, flag for the first part, ConsumerBackup
	OpEndMigration    Opcode = 84 // incarnation, number of positions, positions, StreamConfig
)

// BeginMigration creates a stream for a migration, or opens the stream of that name for one. The
// stream gets the configuration and the creation time, in nanoseconds since 1970.
func (b *Batch) BeginMigration(config *server.StreamConfig, created int64) int {
	body := binary.AppendUvarint(protocol.AppendText(nil, b.account), uint64(created))
	return b.add(OpBeginMigration, append(body, EncodeJSON(config)...))
}

// RemoveRanges removes the messages in ascending ranges of sequences, each with its first and its
// last sequence. If the entry cannot remove all, Result.Seq is the sequence of the next message
// to remove. Otherwise it is 0.
func (b *Batch) RemoveRanges(stream Incarnation, ranges [][2]uint64) int {
	body := stream.append(nil)
	for _, r := range ranges {
		body = binary.AppendUvarint(binary.AppendUvarint(body, r[0]), r[1])
	}
	return b.add(OpRemoveRanges, body)
}

// SkipCopied advances the last sequence to seq, over messages that the source has removed. The
// timestamp is that of the last of them, or 0.
func (b *Batch) SkipCopied(stream Incarnation, seq uint64, timestamp int64) int {
	return b.add(OpSkipCopied, binary.AppendUvarint(binary.AppendUvarint(stream.append(nil), seq), uint64(timestamp)))
}

// MigrateConsumer applies one of a consumer's ConsumerBackup.Parts. The first part replaces the
// consumer of that name. Without a state, the consumer starts where its configuration says.
func (b *Batch) MigrateConsumer(stream Incarnation, created int64, first bool, part *ConsumerBackup) int {
	body := AppendFlag(binary.AppendUvarint(stream.append(nil), uint64(created)), first)
	return b.add(OpMigrateConsumer, append(body, EncodeJSON(part)...))
}

// EndMigration gives a stream its final configuration, and closes it for the migration. Positions
// has, in the order of config.Sources, a sequence of each origin that the stream has reached, or 0.
func (b *Batch) EndMigration(stream Incarnation, config *server.StreamConfig, positions []uint64) int {
	body := binary.AppendUvarint(stream.append(nil), uint64(len(positions)))
	for _, seq := range positions {
		body = binary.AppendUvarint(body, seq)
	}
	return b.add(OpEndMigration, append(body, EncodeJSON(config)...))
}
