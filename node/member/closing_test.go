package member

import (
	"strings"
	"syscall"
	"testing"

	"holdfast/protocol"
	"holdfast/wal"
)

// What the last commit of a store failed to write may be in the page cache, where the
// next start would find it although the disk does not have it.
func TestStoreWhoseLastCommitFailsIsSetAside(t *testing.T) {
	failing := false
	dir, err := wal.OpenDir(t.TempDir(), wal.Owner{Cluster: "c", Member: "n1"}, wal.Options{MapBytes: 1 << 20, Before: func(operation, path string) error {
		if failing && operation == "commit" {
			return syscall.EIO
		}
		return nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	m := openAlone(t, dir)
	store := m.Store()
	lineage := protocol.Lineage{Epoch: 1, ID: 7}
	for _, write := range []*protocol.Write{
		{Identity: &protocol.Identity{Store: 7, Lineage: lineage}, Entries: []protocol.Entry{{Index: 1, Term: 1, Lineage: lineage, Kind: protocol.KindFound}}},
		{Entries: []protocol.Entry{{Index: 2, Term: 1, Lineage: lineage, Kind: protocol.KindNoop}}}, // in a frame
	} {
		if err := store.Commit(write); err != nil {
			t.Fatal(err)
		}
	}
	failing = true
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	all, err := dir.Quarantined()
	if err != nil || len(all) != 1 || all[0].Store != 7 || !strings.Contains(all[0].Reason, syscall.EIO.Error()) {
		t.Errorf("set aside are %+v, %v", all, err)
	}
}
