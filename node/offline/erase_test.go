package offline

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

// storeWithErasure returns the directory of a node that was stopped right after it had erased the first of some messages
// of one entry.
func storeWithErasure(t *testing.T, isOrderly bool, payloads ...string) string {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	directory := t.TempDir()
	d, err := wal.OpenDir(directory, owner, wal.Options{})
	check(err)
	s, err := d.Open()
	check(err)
	lineage := protocol.Lineage{Epoch: 1, ID: 1}
	check(s.Commit(&protocol.Write{Level: protocol.MaxLevel, Identity: &protocol.Identity{Store: 7, Lineage: lineage},
		Entries: []protocol.Entry{{Index: 1, Term: 1, Lineage: lineage, Kind: protocol.KindFound}}}))
	m := machine.New(machine.Options{})
	apply := func(fill func(*machine.Batch)) {
		var batch machine.Batch
		index := s.Last() + 1
		batch.Reset(int64(index) * 1000)
		batch.Bytes()[0] = protocol.MaxLevel
		fill(&batch)
		check(m.Apply(index, batch.Bytes(), &machine.Results{}))
		check(s.Commit(&protocol.Write{HardState: &protocol.HardState{Term: 1, Commit: index, Release: index},
			Entries: []protocol.Entry{{Index: index, Term: 1, Lineage: lineage, Kind: protocol.KindBatch, Data: batch.Bytes()}}}))
	}
	apply(func(b *machine.Batch) {
		b.CreateStream(&server.StreamConfig{Name: "S", Subjects: []string{"s"}, Storage: server.FileStorage, MaxMsgSize: -1})
	})
	stream := m.Streams()[0].Incarnation()
	apply(func(b *machine.Batch) {
		for _, payload := range payloads {
			b.Publish(stream, []byte("s"), nil, []byte(payload))
		}
	})
	apply(func(b *machine.Batch) { b.DeleteMessage(stream, 1, true) })
	if isOrderly {
		c := &protocol.Checkpoint{Index: s.Last(), Epoch: 1, Stamp: m.Stamp()}
		c.Puts, c.Deletes = m.Checkpoint()
		check(s.Commit(&protocol.Write{Checkpoint: c}))
	}
	check(errors.Join(s.Close(), d.Close()))
	return directory
}

func TestCompactRemovesErasedMessagesOrWarns(t *testing.T) {
	const secret = "the erased payload"
	for name, c := range map[string]struct {
		directory string
		remains   bool
	}{
		"alone in its entry":    {storeWithErasure(t, true, secret), false},
		"beside a live message": {storeWithErasure(t, true, secret, "live"), true},
		"after a crash":         {storeWithErasure(t, false, secret), true},
	} {
		var out strings.Builder
		if err := errors.Join(Compact(&out, c.directory), Verify(io.Discard, c.directory)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		paths, _ := filepath.Glob(filepath.Join(c.directory, "*"))
		found := false
		for _, path := range paths {
			content, _ := os.ReadFile(path)
			found = found || bytes.Contains(content, []byte(secret))
		}
		if warns := strings.Contains(out.String(), "erased messages"); found != c.remains || warns != c.remains {
			t.Errorf("%s: the bytes remain: %v; the output is %q", name, found, &out)
		}
	}
}
