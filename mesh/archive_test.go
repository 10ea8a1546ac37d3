package mesh

import (
	"math/rand/v2"
	"testing"

	"holdfast/protocol"
)

// The archive's log and a snapshot are staged in the same place. So a transfer costs that log, even if it fails at once.
func TestArchiveIsReadAgainAfterASnapshotHasTakenItsPlace(t *testing.T) {
	names := []string{"a", "b"}
	blank := func(name string, store protocol.StoreID) Status {
		return Status{Member: name, Store: store, Boot: 1, Listed: names}
	}
	c := New(Options{Self: "a", Members: names, Random: rand.New(rand.NewPCG(1, 1)), Archive: Archive{End: Position{lineage1, 5}}}, Local{Status: blank("a", 1)})
	take := func() (e Effects) {
		c.Take(&e)
		return e
	}
	c.Connected("b", blank("b", 2))
	if !take().ReadArchive {
		t.Fatal("the archive is not read")
	}
	c.Disconnected("b")
	foundings := []protocol.Founding{{Attempt: protocol.Attempt(lineage1), Index: 1}}
	c.ArchiveRead(ArchiveLog{LastIndex: 5, LastTerm: 1, Epoch: lineage1.Epoch, Foundings: foundings})

	leader := Status{Member: "b", Store: 3, Boot: 1, Listed: names, Lineage: lineage1, Epoch: lineage1.Epoch, Term: 1, LastTerm: 1, LastIndex: 6}
	c.Connected("b", leader)
	c.Step("b", Message{Type: TypeOffer, Status: leader, Role: Role{Leading: true}, Foundings: foundings, Pinned: blank("a", 1)})
	if take().Stage == nil {
		t.Fatal("no snapshot is requested")
	}
	c.StageFailed("the disk is full")

	c.Disconnected("b")
	c.Connected("b", blank("b", 4))
	if !take().ReadArchive {
		t.Error("the founding would continue a log that is gone")
	}
}
