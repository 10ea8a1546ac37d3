package quarantine

import (
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
	"holdfast/protocol"
)

func TestEntriesThatNoClientCausedAreNoLoss(t *testing.T) {
	log := membertest.NewLog(t, machine.Options{})
	lost := func() bool {
		_, lost := MeasureLoss(log.Store, 2, log.Index, func() {})
		return lost
	}
	log.Apply(func(*machine.Batch) {}) // as the first batch of a new level
	if lost() {
		t.Error("a batch without commands counts as a lost write")
	}
	log.Apply(func(b *machine.Batch) { b.SettleNotices(1, 1) })
	if lost() {
		t.Error("the leader's own bookkeeping counts as a lost write")
	}
	var move machine.Batch
	move.BeginMove()
	if log.Append(move.Bytes()); lost() {
		t.Error("log compaction counts as a lost write")
	}
	var mixed machine.Batch
	mixed.Reset(0)
	mixed.SettleNotices(1, 1)
	mixed.DeleteStream(1)
	if log.Append(mixed.Bytes()); !lost() {
		t.Error("a client's command beside the bookkeeping does not count as a lost write")
	}
}

func TestANewStreamIsALoss(t *testing.T) {
	log := membertest.NewLog(t, machine.Options{})
	log.CreateStream("S")
	if _, lost := MeasureLoss(log.Store, 2, log.Index, func() {}); !lost {
		t.Error("a new stream does not count as a lost write")
	}
}

func TestDroppedEntriesAreALossUnlessEachBeganATerm(t *testing.T) {
	for name, c := range map[string]struct {
		terms []uint64 // of the entries after the founding
		lost  bool
	}{"two elections": {[]uint64{2, 3}, false}, "an entry after an election": {[]uint64{2, 2, 3}, true}, "no election": {[]uint64{1}, true}} {
		log := membertest.NewLog(t, machine.Options{})
		for _, term := range c.terms {
			log.Index++
			log.Commit(&protocol.Write{
				Entries:   []protocol.Entry{{Index: log.Index, Term: term, Lineage: membertest.Lineage, Kind: protocol.KindNoop}},
				HardState: &protocol.HardState{Term: term, Commit: log.Index, Release: log.Index},
			})
			log.Machine.Skip(log.Index)
		}
		log.Checkpoint()
		log.Checkpoint()
		if first := log.Store.First(); first <= log.Index {
			t.Fatalf("%s: the store still has entry %d", name, first)
		}
		if _, lost := MeasureLoss(log.Store, 2, log.Index, func() {}); lost != c.lost {
			t.Errorf("%s: lost is %t", name, lost)
		}
	}
}
