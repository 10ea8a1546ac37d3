// Package membertest has the fixtures that the tests of a member's components share.
package membertest

import (
	"bytes"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/node/member/internal/frame"
	"holdfast/node/replica"
	"holdfast/protocol"
	"holdfast/replication"
	"holdfast/wal"
)

// Lineage is the lineage of every Log.
var Lineage = protocol.Lineage{Epoch: 1, ID: 7}

// Logger returns a logger that discards everything.
func Logger() *slog.Logger { return slog.New(slog.DiscardHandler) }

// Wire is a frame.Transport that takes every frame and delivers none.
type Wire struct {
	Last map[byte][]byte // the newest body of each kind
}

// Send implements frame.Transport.
func (w *Wire) Send(_ string, kind byte, body []byte, _ ...[]byte) bool {
	if w.Last == nil {
		w.Last = make(map[byte][]byte)
	}
	w.Last[kind] = body
	return true
}

// Arriving implements frame.Transport.
func (w *Wire) Arriving(string, byte) int64 { return 0 }

// Peers returns the peers of the member n1 in a cluster of n1, n2 and n3.
func Peers(transport frame.Transport) *frame.Peers {
	return &frame.Peers{Transport: transport, Self: "n1", Members: []string{"n1", "n2", "n3"}}
}

// Disk holds the newest piece of background work until the test runs it.
type Disk struct{ Work, Done func() }

// Background keeps work and done.
func (d *Disk) Background(work, done func()) { d.Work, d.Done = work, done }

// Run runs the work that was kept.
func (d *Disk) Run() {
	d.Work()
	d.Done()
}

// Dir returns an empty store directory, which is closed when the test ends.
func Dir(t testing.TB, options wal.Options) *wal.Dir {
	t.Helper()
	dir, err := wal.OpenDir(t.TempDir(), wal.Owner{Cluster: "c", Member: "n1"}, options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dir.Close() })
	return dir
}

// Log is a store and a state machine that a test fills as a leader would.
type Log struct {
	Store   *wal.Store
	Machine *machine.Machine
	Index   uint64 // of the last entry that Append wrote
	Level   int    // of the store and of the batches, from the next entry on

	t            testing.TB
	checkpointed uint64
}

// NewLog returns a Log of the newest level that has only its founding entry.
func NewLog(t testing.TB, options machine.Options) *Log {
	t.Helper()
	return NewLogAt(t, protocol.MaxLevel, options)
}

// NewLogAt is for a test of an older level. The state machine reaches the level with its first batch.
func NewLogAt(t testing.TB, level int, options machine.Options) *Log {
	t.Helper()
	store, err := Dir(t, wal.Options{JournalBytes: 1 << 20}).Open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	l := &Log{Store: store, Machine: machine.New(options), Index: 1, Level: level, t: t}
	l.Commit(&protocol.Write{
		Level:    level,
		Identity: &protocol.Identity{Store: 7, Lineage: Lineage},
		Entries:  []protocol.Entry{{Index: 1, Term: 1, Lineage: Lineage, Kind: protocol.KindFound}},
	})
	l.Machine.Skip(1)
	return l
}

// Commit makes a write durable.
func (l *Log) Commit(w *protocol.Write) {
	if err := l.Store.Commit(w); err != nil {
		l.t.Fatal(err)
	}
}

// Append stores a committed batch entry, and does not apply it.
func (l *Log) Append(data []byte) {
	l.Index++
	l.Commit(&protocol.Write{
		Entries:   []protocol.Entry{{Index: l.Index, Term: 1, Lineage: Lineage, Kind: protocol.KindBatch, Data: data}},
		HardState: &protocol.HardState{Term: 1, Commit: l.Index, Release: l.Index},
		Level:     l.Level,
	})
}

// Apply stores and applies the batch that fill builds.
func (l *Log) Apply(fill func(*machine.Batch)) *machine.Results {
	var batch machine.Batch
	batch.Reset(max(l.Machine.Stamp(), 1e18))
	fill(&batch)
	data, results := bytes.Clone(batch.Bytes()), new(machine.Results)
	data[0] = byte(l.Level)
	l.Append(data)
	if err := l.Machine.Apply(l.Index, data, results); err != nil {
		l.t.Fatal(err)
	}
	return results
}

// CreateStream creates a stream for the subjects below its name.
func (l *Log) CreateStream(name string) machine.Incarnation {
	config, err := machine.NormalizeStream(&server.StreamConfig{Name: name, Subjects: []string{name + ".>"}}, machine.Limits{}, false)
	if err != nil {
		l.t.Fatal(err)
	}
	slot := l.Apply(func(b *machine.Batch) { b.CreateStream(config) }).Slots[0]
	if slot.Err != nil {
		l.t.Fatal(slot.Err)
	}
	return slot.Stream.Incarnation()
}

// Checkpoint stores a checkpoint whose horizon is the checkpoint before it.
func (l *Log) Checkpoint() {
	c := &protocol.Checkpoint{Index: l.Index, Horizon: l.checkpointed, Epoch: 1, Stamp: l.Machine.Stamp()}
	l.Machine.BeginCheckpoint()
	c.Dead = l.Machine.Dead(c.Horizon)
	c.Puts, c.Deletes = l.Machine.Capture(1 << 30).Pairs()
	slices.Sort(c.Dead)
	l.Commit(&protocol.Write{Checkpoint: c})
	l.checkpointed = l.Index
}

// Deposed returns the store and the replica of n1, which led in term 1 and has a checkpoint at index
// 1. Now n2 leads in term 2 and has committed another entry 3, which n1 has not stored yet.
func Deposed(t testing.TB) (*wal.Store, *replica.Replica) {
	t.Helper()
	log := NewLog(t, machine.Options{})
	log.Checkpoint()
	entry := func(index, term uint64) protocol.Entry {
		return protocol.Entry{Index: index, Term: term, Lineage: Lineage, Kind: protocol.KindNoop}
	}
	log.Commit(&protocol.Write{Entries: []protocol.Entry{entry(2, 1), entry(3, 1)}})
	self, next := protocol.Voter{Name: "n1", Store: 7}, protocol.Voter{Name: "n2", Store: 8}
	r, err := replica.New(replica.Options{
		Member: "n1", Members: []string{"n1", "n2", "n3"}, Log: log.Store, Random: rand.New(rand.NewPCG(1, 1)),
		State: replica.State{
			Identity: log.Store.Meta().Identity, HardState: protocol.HardState{Term: 1, Commit: 1},
			Applied: 1, Epoch: 1, Configuration: protocol.NewConfiguration(self, next),
		},
		ElectionTicks: 25, HeartbeatTicks: 5, RetryTicks: 10,
		MaxAppendBytes: 1 << 20, MaxInflightBytes: 8 << 20, MaxReleaseBytes: 4 << 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	err = r.StepRaft("n2", replication.AppendMessage(nil, &replication.Message{
		Type: replication.Append, From: next, To: self, Lineage: Lineage, Term: 2,
		At: protocol.Mark{Index: 2, Term: 1, Lineage: Lineage}, Entries: []protocol.Entry{entry(3, 2)}, Commit: 3,
	}))
	if status, _ := r.Raft(); err != nil || status.Commit != 3 {
		t.Fatalf("committed up to %d: %v", status.Commit, err)
	}
	return log.Store, r
}
