package transfer

import (
	"testing"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
	"holdfast/node/member/internal/upkeep/retention"
	"holdfast/protocol"
	"holdfast/wal"
)

// sending is a Sender on a deposed leader, whose checkpoint is pinned for one transfer.
type sending struct {
	*Sender
	Checkpoints
	wire    membertest.Wire
	disk    membertest.Disk
	ticks   tick.Counter
	pins    int
	applied int   // bytes since the checkpoint
	failure error // of the store
}

func deposed(t *testing.T) *sending {
	store, replica := membertest.Deposed(t)
	s := &sending{pins: 1}
	s.Sender = NewSender(SenderConfig{
		Peers: membertest.Peers(&s.wire), Ticks: &s.ticks, Logger: membertest.Logger(), Store: store, Replica: replica,
		Checkpoints: s, Retention: retention.New(retention.Config{Ticks: &s.ticks, Replica: replica}),
		Background: s.disk.Background, StoreFailed: func(err error) { s.failure = err },
	})
	return s
}

func (s *sending) Index() uint64     { return 1 }
func (s *sending) AppliedBytes() int { return s.applied }
func (s *sending) Unpin()            { s.pins-- }

// exporting returns a Sender that has read the first chunk of a snapshot for n3.
func exporting(t *testing.T) *sending {
	s := deposed(t)
	s.start("n3", 1)
	s.disk.Run()
	return s
}

// A leader that is deposed before it begins a copy may have committed entries in
// memory whose places on its disk still hold its own, which nobody else stored.
func TestCopyHasNoEntryThatIsBeingReplaced(t *testing.T) {
	s := deposed(t)
	s.start("n3", 1)
	if len(s.transfers) != 1 {
		t.Fatal(s.failure)
	}
	defer s.Close()
	if end := s.transfers[0].end; end != 2 {
		t.Errorf("the copy ends with entry %d", end)
	}
}

// A store that founds a lineage while a copy of it waits is the best that is left: it
// refuses the copy, and is not set aside.
func TestFounderRefusesTheCopyThatWaited(t *testing.T) {
	s := deposed(t)
	founded := protocol.Lineage{Epoch: 2, ID: 8}
	err := s.cfg.Store.Commit(&protocol.Write{
		Identity: &protocol.Identity{Store: 7, Lineage: founded},
		Entries:  []protocol.Entry{{Index: 4, Term: 3, Lineage: founded, Kind: protocol.KindFound}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if s.start("n3", 1); s.failure != nil || len(s.transfers) > 0 || s.pins != 0 {
		t.Errorf("the store failed with %v; %d transfers, %d pins", s.failure, len(s.transfers), s.pins)
	}
}

// A receiver whose link breaks again before it could ask for the rest has as much time as
// before.
func TestCopyIsKeptWhenItsLinkBreaksTwice(t *testing.T) {
	s := exporting(t)
	defer s.Close()
	s.Unlinked("n3")
	s.ticks.Advance(10)
	s.Linked("n3")
	s.ticks.Advance(1)
	s.Unlinked("n3")
	s.ticks.Advance(resumeTicks + 10)
	if s.expire(); s.find("n3", 1) == nil || s.find("n3", 1).stopped {
		t.Error("the copy is given up")
	}
	s.ticks.Advance(timeoutTicks)
	if s.expire(); s.find("n3", 1) != nil && !s.find("n3", 1).stopped {
		t.Error("the copy is kept without end")
	}
}

// A member whose link breaks all the time does not keep the leader from checkpoints.
func TestLinkThatGoesOnBreakingKeepsNoCopy(t *testing.T) {
	s := exporting(t)
	defer s.Close()
	x := s.transfers[0]
	x.last, x.flight[0].Type = false, typeChunk // as if more came
	pass := func() {
		for range 25 {
			s.ticks.Advance(1)
			s.expire()
		}
	}
	for range 40 {
		s.Unlinked("n3")
		pass()
		s.Linked("n3")
		pass()
	}
	if s.pins != 0 {
		t.Error("no checkpoint may be made after 40 s")
	}
}

// A copy of which every piece has left does not keep a leader with a full disk from a
// checkpoint, however long the pieces are on their way.
func TestLastPiecesGiveWayToACheckpoint(t *testing.T) {
	s := deposed(t)
	s.start("n3", 1)
	defer s.Close()
	for x := s.transfers[0]; !x.last; x.acked = x.number - 1 {
		s.disk.Run()
	}
	s.applied = 60 << 20
	if s.YieldToCheckpoint(-60<<20, 64<<20); s.pins != 0 || len(s.transfers) != 1 {
		t.Errorf("%d copies keep it from a checkpoint; %d are there", s.pins, len(s.transfers))
	}
}

// Nothing is freed during a transfer. A transfer whose sender has used half of its reserve ends, and
// its receiver hears of that, unless a checkpoint would free next to nothing.
func TestCopyGivesWayToACheckpoint(t *testing.T) {
	for _, test := range []struct {
		spare   int64 // MiB, of a reserve of 16
		applied int   // MiB since the last checkpoint
		ends    bool
	}{{100, 500, false}, {-7, 500, false}, {-9, 3, false}, {-9, 5, true}} {
		s := deposed(t)
		export, err := s.cfg.Store.Export(wal.Extent{Last: 1, Epoch: 1})
		if err != nil {
			t.Fatal(err)
		}
		s.transfers, s.applied = []*outgoing{{to: "n3", id: 7, export: export}}, test.applied<<20
		s.YieldToCheckpoint(test.spare<<20, 16<<20)
		m, err := decodeMessage(s.wire.Last[frame.Snapshot])
		told := err == nil && m.Type == typeRefusal && m.ID == 7
		if ended := s.pins == 0; ended != test.ends || told != test.ends {
			t.Errorf("%d MiB beyond the reserve, %d MiB applied: ended %v, told %v", test.spare, test.applied, ended, told)
		}
		s.Close()
	}
}
