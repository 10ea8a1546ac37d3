package machine

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/logspace"
	"holdfast/node/machine/internal/msgstore"
)

// A log entry stays as long as one of its messages is live. Log compaction keeps one message from
// holding a whole entry: a move entry carries the live messages of such entries again, unchanged, and
// applying it points the index to the copies. The old entries are then dead and leave the log. A
// message keeps its sequence, its time, its TTL and everything that refers to it.
//
// The leader finds the messages with BeginRewrite and Sparse; package logspace has the policy. Before
// the move is applied, a message or its stream may be removed, or another move may take it. Each
// message of a move therefore names its old entry, and every member skips a message that is no
// longer there.
//
// A move takes no time: nothing expires by it, and it does not affect the next entry's timestamp.

// Rewrite is the progress of one log compaction.
type Rewrite struct {
	isSparse func(entry uint64) bool
	reclaim  *logspace.Reclaim // nil unless BeginReclaim began it
	streams  []Incarnation
	seq      uint64 // in the first of the streams
}

// Space returns the stored bytes of the log's segments with live messages, and the live bytes in
// them. It covers the log up to the last horizon that Dead was given.
func (m *Machine) Space() (stored, live int64) { return m.space.Space() }

// Excess returns the bytes by which those segments exceed the aim of compaction.
func (m *Machine) Excess() int64 { return m.space.Excess() }

// LiveBytes returns the live bytes of the whole log, including those above the horizon.
func (m *Machine) LiveBytes() int64 { return m.space.LiveBytes() }

// Surplus returns about how many bytes dropping and compaction would free above the last horizon that
// Dead was given. Entries that would stay anyway do not count.
func (m *Machine) Surplus() int64 { return m.space.Surplus() }

// RestoreSurplus makes Surplus include the entries of the checkpoint. Call it directly after Restore.
// It asks for the size of the data of the dead entries above the horizon, and returns the first error.
func (m *Machine) RestoreSurplus(dataBytes func(entry uint64) (int, error)) error {
	return m.space.RestoreSurplus(m.applied, dataBytes)
}

// BeginRewrite begins a log compaction, or returns nil if none is due. Slack is the extra space that
// the log may take, and index is the size of the checkpoint, both in bytes.
func (m *Machine) BeginRewrite(slack, index int64) *Rewrite {
	below, due := m.space.PlanCompaction(slack, index)
	if !due {
		return nil
	}
	isSparse := func(entry uint64) bool { return m.space.IsSparse(entry, below) }
	return &Rewrite{isSparse: isSparse, streams: slices.Sorted(maps.Keys(m.byID))}
}

// BeginReclaim begins a log compaction for a nearly full disk, which moves about budget bytes at most.
// It returns nil if nothing is worth moving. Last is the previous compaction or nil, and written is the
// size of its moves in bytes: after a compaction that freed nothing, the next waits until messages die.
func (m *Machine) BeginReclaim(budget int64, last *Rewrite, written int64) *Rewrite {
	if last != nil && last.reclaim != nil && m.space.Futile(last.reclaim, written) {
		return nil
	}
	plan := m.space.PlanReclaim(budget)
	if plan == nil {
		return nil
	}
	return &Rewrite{isSparse: plan.Contains, reclaim: plan, streams: slices.Sorted(maps.Keys(m.byID))}
}

// Sparse continues a compaction. It appends the messages to move to found, until they have the given
// bytes or it has inspected the given rows of the index. It reports whether it reached the end. A move
// of the result changes no more rows than that, plus those of one block.
func (m *Machine) Sparse(w *Rewrite, found []Moved, bytes, rows int) (_ []Moved, done bool) {
	scan := msgstore.SparseScan{IsSparse: w.isSparse, Seq: w.seq, Bytes: bytes, Rows: rows, Found: found}
	for ; len(w.streams) > 0; w.streams, scan.Seq = w.streams[1:], 0 {
		if s := m.byID[w.streams[0]]; s != nil && !s.messages.FindSparse(&scan) {
			break
		}
	}
	w.seq = scan.Seq
	return scan.Found, len(w.streams) == 0
}

// applyMove applies an entry that is a move.
func (m *Machine) applyMove(index uint64, data []byte, out *Results) error {
	m.index, m.now, m.size, m.out = index, m.timestamp, len(data), out
	out.reset(index, m.now, m.Date(m.now))
	out.Slots = append(out.Slots, Result{})
	mover := msgstore.NewMover(index, len(data))
	carried := uint64(0)
	err := command.EachMoved(data, func(from command.MovedFrom, offset uint32, raw []byte, message *Message) {
		carried++
		if s := m.byID[message.Stream]; s != nil && mover.Move(&s.messages, from, message.Subject, offset, uint32(len(raw))) {
			s.touch()
			out.Slots[0].Seq++
		}
	})
	if err != nil {
		return fmt.Errorf("apply entry %d: %w", index, err)
	}
	mover.Finish()
	m.erasures.Moved(index, m.isLive(index), out.Slots[0].Seq < carried)
	m.applied, m.out = index, nil
	m.space.Applied(index, len(data))
	m.memory.update()
	return nil
}

// Dead returns, in any order, the entries of any kind at or below horizon that have no live message,
// to which no notice refers (internal/outbox), and that no earlier call returned.
// Call it right after Checkpoint or BeginCheckpoint, for the same
// write: an entry may leave the log only once the durable index no longer refers to it.
func (m *Machine) Dead(horizon uint64) []uint64 {
	return m.outboxes.Release(m.space.Dead(min(horizon, m.applied)))
}

// HasDead reports whether Dead has yet to return an entry at or below the last horizon. After Restore
// and Stored, these are the entries that the store still has although they were reported dead before.
func (m *Machine) HasDead() bool { return m.space.HasDead() }

// Stored tells a restored machine that the store still has an entry at or below the horizon. Dead
// reports the entry again if it is dead, because the previous process may have ended before it had
// dropped all dead entries.
func (m *Machine) Stored(entry uint64) { m.space.ReportAgain(entry) }

// Live returns the number of live messages of the entry at index, plus the notices that refer to it.
func (m *Machine) Live(index uint64) int {
	m.space.CatchUp(math.MaxInt)
	return m.space.Live(index) + m.outboxes.Pins(index)
}

// Bury does the accounting of log space that purges have deferred, for at most the given number of
// index blocks of up to 1,024 messages. It reports whether none is left. Dead and Live catch up by
// themselves, so the delay is invisible; regular calls of Bury keep them fast.
func (m *Machine) Bury(blocks int) (done bool) { return m.space.CatchUp(blocks) }
