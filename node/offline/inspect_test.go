package offline

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/protocol"
	"holdfast/wal"
)

var owner = wal.Owner{Cluster: "edge-1", Member: "n1"}

// dateOffset is how far the clocks of a killedStore were set back, in nanoseconds.
const dateOffset = -500

// killedStore is a store with a log that no checkpoint contains: an entry for each message,
// all on one subject that must not have one yet.
func killedStore(t *testing.T, payloads ...string) (path string) {
	t.Helper()
	d, err := wal.OpenDir(t.TempDir(), owner, wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := d.Open()
	if err != nil {
		t.Fatal(err)
	}
	lineage := protocol.Lineage{Epoch: 1, ID: 1}
	index := uint64(1)
	write := &protocol.Write{Identity: &protocol.Identity{Store: 7, Lineage: lineage}, Entries: []protocol.Entry{{Index: index, Term: 1, Lineage: lineage, Kind: protocol.KindFound}}}
	write.Level = protocol.MaxLevel
	m, batch, results := machine.New(machine.Options{}), machine.Batch{}, machine.Results{}
	for step := -1; ; step++ {
		if err := s.Commit(write); err != nil {
			t.Fatal(err)
		}
		if step == len(payloads) {
			break
		}
		index++
		batch.Reset(int64(index) * 1000)
		batch.Bytes()[0] = protocol.MaxLevel
		if step < 0 {
			batch.CreateStream(&server.StreamConfig{Name: "LOCKS", Subjects: []string{"lock.*"}, Storage: server.FileStorage, MaxMsgSize: -1})
			batch.CorrectDate(0, dateOffset)
		} else {
			batch.Publish(m.Streams()[0].Incarnation(), []byte("lock.caf\xe9"), []byte("NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: 0\r\n\r\n"), []byte(payloads[step]))
		}
		if err := m.Apply(index, batch.Bytes(), &results); err != nil {
			t.Fatal(err)
		}
		write = &protocol.Write{Entries: []protocol.Entry{{Index: index, Term: 1, Lineage: lineage, Kind: protocol.KindBatch, Data: bytes.Clone(batch.Bytes())}}}
	}
	if err := errors.Join(s.Abandon(), d.Close()); err != nil {
		t.Fatal(err)
	}
	return s.Path()
}

// spoil replaces a text wherever it is in a file.
func spoil(t *testing.T, path, text, by string) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.ReplaceAll(content, []byte(text), []byte(by)), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// One entry of the log is damaged. Up to there, what was stored has its number, and what was
// refused is not exported; what follows is exported as it was published.
func TestExportOfADamagedLog(t *testing.T) {
	path := killedStore(t, "of A", "of B", "spoilt", "later")
	spoil(t, strings.TrimSuffix(path, ".db")+".seg", "spoilt", "SPOILT")
	var out strings.Builder
	var export bytes.Buffer
	if err := Inspect(&out, "", path, "*", &export); err != nil {
		t.Fatal(err)
	}
	var got []string
	err := Lines(&export)(func(line *Line) error {
		got = append(got, fmt.Sprintf("%d %s%s", line.Sequence, line.RawSubject, line.Data))
		return nil
	})
	if want := []string{"0 ", "1 lock.caf\xe9of A", "0 lock.caf\xe9later"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("exported are %q, %v; want %q", got, err, want)
	}
	for _, words := range []string{"corrupt: segment file: frame", "the log is corrupt after entry 4", "not readable: entries 5 to 5 are missing"} {
		if !strings.Contains(out.String(), words) {
			t.Errorf("it does not say %q:\n%s", words, &out)
		}
	}
}

// A dead entry has left the log, and the record that says up to where they may is damaged. It is
// not called missing.
func TestDeadEntriesAreNotMissing(t *testing.T) {
	path := killedStore(t, "one", "dead", "three")
	d, err := wal.OpenDir(filepath.Dir(path), owner, wal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	s, err := d.Open()
	if err != nil {
		t.Fatal(err)
	}
	checkpoint := &protocol.Checkpoint{Index: 5, Horizon: 5, Dead: []uint64{4}}
	if err := errors.Join(s.Commit(&protocol.Write{Checkpoint: checkpoint, Drop: true}), s.Abandon(), d.Close()); err != nil {
		t.Fatal(err)
	}
	spoil(t, path, owner.Cluster, "EDGE-1") // only that record has it
	var out strings.Builder
	if err := Inspect(&out, "", path, "*", nil); err != nil {
		t.Fatal(err)
	}
	for _, words := range []string{"4 entries are intact, 0 are corrupt", "the records that say where the log ends are corrupt"} {
		if !strings.Contains(out.String(), words) {
			t.Errorf("it does not say %q:\n%s", words, &out)
		}
	}
}

func TestAnExportHasTheLogTimeBesideTheDate(t *testing.T) {
	path := killedStore(t, "first", "second", "third")
	spoil(t, strings.TrimSuffix(path, ".db")+".seg", "second", "SECOND")
	var export bytes.Buffer
	var got []string
	err := errors.Join(Inspect(io.Discard, "", path, "*", &export), Lines(&export)(func(line *Line) error {
		if line.Config == nil {
			got = append(got, fmt.Sprint(line.Sequence, line.LogTime, line.Time.UnixNano()))
		}
		return nil
	}))
	if want := []string{"1 3000 2500", "0 5000 4500"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, %v; want %q", got, err, want)
	}
}
