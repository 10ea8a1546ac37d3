package command

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/protocol"
)

// BeginIntake begins to restore a stream from a backup. First is the stream's first sequence, or 0
// if the stream never had a message.
func (b *Batch) BeginIntake(config *server.StreamConfig, first uint64) int {
	body := binary.AppendUvarint(protocol.AppendText(nil, b.account), first)
	return b.add(OpBeginIntake, append(body, EncodeJSON(config)...))
}

// ConsumerBackup is a consumer as a backup stores it. As in the NATS server, a message that was
// given up at MaxDeliver is in State.Redelivered and not in State.Pending.
type ConsumerBackup struct {
	Config *server.ConsumerConfig `json:"config"`
	State  *server.ConsumerState  `json:"state"`
}

// Parts splits the backup into parts with at most most unacknowledged messages each. A single part
// with hundreds of thousands would take too long to apply.
func (b *ConsumerBackup) Parts(most int) []*ConsumerBackup {
	unanswered := slices.AppendSeq(slices.Collect(maps.Keys(b.State.Pending)), maps.Keys(b.State.Redelivered))
	slices.Sort(unanswered)
	unanswered = slices.Compact(unanswered)
	if len(unanswered) <= most {
		return []*ConsumerBackup{b}
	}
	var parts []*ConsumerBackup
	for seqs := range slices.Chunk(unanswered, most) {
		state := *b.State
		state.Pending, state.Redelivered = make(map[uint64]*server.Pending, len(seqs)), make(map[uint64]uint64)
		for _, seq := range seqs {
			if p, ok := b.State.Pending[seq]; ok {
				state.Pending[seq] = p
			}
			if again, ok := b.State.Redelivered[seq]; ok {
				state.Redelivered[seq] = again
			}
		}
		parts = append(parts, &ConsumerBackup{Config: b.Config, State: &state})
	}
	return parts
}

// TakeConsumer restores a consumer of a stream that is being restored.
func (b *Batch) TakeConsumer(stream Incarnation, backup *ConsumerBackup) int {
	return b.add(OpTakeConsumer, append(stream.append(nil), EncodeJSON(backup)...))
}

// EndIntake completes the restore of a stream, and raises its last sequence to at least last.
func (b *Batch) EndIntake(stream Incarnation, last uint64) int {
	return b.add(OpEndIntake, binary.AppendUvarint(stream.append(nil), last))
}
