package machine

import (
	"encoding/binary"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// Branch says where the history of a consumer's receiver has parted from that of the stream.
type Branch = command.Branch

// receiverState is what a consumer with the ack policy flow control knows of its receiver. It lets the leader tell
// which messages a receiver lacks that was restored from a backup.
type receiverState struct {
	confirmed uint64
	branch    Branch
}

// append encodes the state for a checkpoint. It appends nothing for the zero value.
func (r *receiverState) append(dst []byte) []byte {
	if *r == (receiverState{}) {
		return dst
	}
	return r.branch.Append(binary.AppendUvarint(dst, r.confirmed))
}

func readReceiverState(r *protocol.Reader) receiverState {
	return receiverState{confirmed: r.Uvarint(), branch: command.ReadBranch(r)}
}

// TracksReceivers reports whether the cluster's level allows Batch.NoteBranch. Below that level, Confirmed is 0,
// and LastCopied has no date for a source.
func (m *Machine) TracksReceivers() bool { return m.Level() >= feature.CopyPositions }

// Confirmed returns the sequence of the last message that the receiver has acknowledged by flow control, or 0.
// Unlike the ack floor, it does not move with a purge or a reset. A receiver that asks for it has lost state.
func (c *Consumer) Confirmed() uint64 { return c.receiver.confirmed }

// KeepsConfirmed reports whether Confirmed stays while a receiver catches up that has lost state. It does not if a source has made
// the consumer, because the edit of a source may go back on purpose.
func (c *Consumer) KeepsConfirmed() bool {
	return c.stream.machine.ShiftsMirrors() && !c.config.Sourcing
}

// Branch returns the value of the last Batch.NoteBranch, or the zero value.
func (c *Consumer) Branch() Branch { return c.receiver.branch }

func (c *Consumer) confirm(seq uint64) {
	m := c.stream.machine
	if c.config.AckPolicy != server.AckFlowControl || !m.TracksReceivers() {
		return
	}
	if c.KeepsConfirmed() {
		seq = max(seq, c.receiver.confirmed)
	}
	c.receiver.confirmed = seq
}

// refilterReceiver follows a change of the consumer's filters. If a source has made the consumer, it is another source
// now, with a position of its own. A copy that names its consumer has no filter, and so stays the same.
func (c *Consumer) refilterReceiver() {
	if c.config.Sourcing || c.stream.machine.Level() < feature.KeptReceivers {
		c.receiver.confirmed = 0
	}
}

// branchCommand applies a Batch.NoteBranch. It returns false for another command, and below its level.
func (m *Machine) branchCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	if op != command.OpNoteBranch || !m.TracksReceivers() {
		return false
	}
	c, branch := m.namedConsumer(body, result), command.ReadBranch(body)
	if c != nil && !body.Failed() {
		c.receiver.branch = branch
		c.touch()
	}
	return true
}
