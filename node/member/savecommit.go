package member

import (
	"holdfast/node/machine"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
)

// The commit index goes to the disk with the next entry, or alone after so many ticks without a write.
// A store needs it only to report that the cluster has lost its last entries. Most messages are followed
// by a consumer's ack, and a prompt write for that ack too would add half to the wear of a light load.
const (
	restTicks    = tick.PerSecond / 2
	ackRestTicks = 10 * tick.PerSecond
)

// commitSaver decides when the commit index gets a write of its own.
type commitSaver struct {
	saved    uint64 // the commit index of the newest write
	acksFrom uint64 // the entries from this index to last have only acks; 0: the last has more
	last     uint64 // the index of the newest applied entry
}

func (c *commitSaver) queued(w *protocol.Write) {
	if w.HardState != nil {
		c.saved = w.HardState.Commit
	}
}

func (c *commitSaver) applied(entry *protocol.Entry) {
	c.last = entry.Index
	if entry.Kind != protocol.KindBatch || !machine.OnlyAcks(entry.Data) {
		c.acksFrom = 0
	} else if c.acksFrom == 0 {
		c.acksFrom = entry.Index
	}
}

// due reports whether to save that commit index after so many ticks without a write.
func (c *commitSaver) due(commit, quietTicks uint64) bool {
	if c.acksFrom > 0 && c.saved+1 >= c.acksFrom && commit == c.last {
		return quietTicks >= ackRestTicks
	}
	return quietTicks >= restTicks
}
