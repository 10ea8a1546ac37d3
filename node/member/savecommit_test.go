package member

import (
	"slices"
	"testing"

	"holdfast/node/machine"
	"holdfast/protocol"
)

func TestOnlyAcksDelayTheSavingOfTheCommitIndex(t *testing.T) {
	var batch machine.Batch
	batch.Reset(1)
	batch.Acks(1, []machine.Ack{{}})
	batch.Receipts([]machine.Receipt{{Origin: 1, Seq: 1, Count: 1, Slot: machine.NoSlot}})
	acks := slices.Clone(batch.Bytes())
	batch.Reset(1)
	batch.Acks(1, []machine.Ack{{}})
	batch.LimitAccount(&machine.DefaultLimits)
	more := batch.Bytes()
	for name, c := range map[string]struct {
		entries       [][]byte // from index 1; nil is no batch
		saved, commit uint64
		wantTicks     uint64
	}{
		"a change":                         {[][]byte{more}, 0, 1, restTicks},
		"acks after a saved change":        {[][]byte{more, acks, acks}, 1, 3, ackRestTicks},
		"acks after an unsaved change":     {[][]byte{more, acks}, 0, 2, restTicks},
		"a change after acks":              {[][]byte{acks, more}, 1, 2, restTicks},
		"an entry of Raft after acks":      {[][]byte{acks, nil}, 1, 2, restTicks},
		"an entry that is not applied yet": {[][]byte{acks}, 1, 2, restTicks},
	} {
		var saver commitSaver
		saver.queued(&protocol.Write{HardState: &protocol.HardState{Commit: c.saved}})
		for i, data := range c.entries {
			entry := protocol.Entry{Index: uint64(i + 1), Kind: protocol.KindBatch, Data: data}
			if data == nil {
				entry.Kind = protocol.KindNoop
			}
			saver.applied(&entry)
		}
		if saver.due(c.commit, c.wantTicks-1) || !saver.due(c.commit, c.wantTicks) {
			t.Errorf("%s: the write is not due after exactly %d ticks", name, c.wantTicks)
		}
	}
}
