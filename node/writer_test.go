package node

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"holdfast/node/member"
	"holdfast/protocol"
	"holdfast/wal"
)

// slowStore holds every commit until it is told to go on.
type slowStore struct {
	begun   chan int // number of writes in a commit
	proceed chan error
}

func (s *slowStore) Commit(writes ...*protocol.Write) error {
	s.begun <- len(writes)
	return <-s.proceed
}

func TestWriterJoinsWhatIsQueuedWhileTheDiskIsBusy(t *testing.T) {
	store := &slowStore{begun: make(chan int), proceed: make(chan error)}
	done := make(chan uint64, 2)
	w := startWriter(store, slog.New(slog.DiscardHandler), func(id uint64, err error) { done <- id })
	w.put(1, &protocol.Write{})
	if n := <-store.begun; n != 1 {
		t.Fatalf("first commit has %d writes", n)
	}
	for id := uint64(2); id <= 5; id++ {
		w.put(id, &protocol.Write{})
	}
	store.proceed <- nil
	if n := <-store.begun; n != 4 {
		t.Fatalf("second commit has %d writes, want the 4 that were queued meanwhile", n)
	}
	store.proceed <- nil
	if first, second := <-done, <-done; first != 1 || second != 5 {
		t.Fatalf("reported %d and %d, want 1 and 5", first, second)
	}
	w.stop()
}

func TestWriterWritesNothingAfterAFailure(t *testing.T) {
	store := &slowStore{begun: make(chan int, 2), proceed: make(chan error, 2)}
	failed := make(chan error, 2)
	w := startWriter(store, slog.New(slog.DiscardHandler), func(_ uint64, err error) { failed <- err })
	broken := errors.New("broken disk")
	store.proceed <- broken
	w.put(1, &protocol.Write{})
	if err := <-failed; err != broken {
		t.Fatalf("reported %v", err)
	}
	w.put(2, &protocol.Write{})
	w.stop()
	if len(store.begun) != 1 {
		t.Fatal("wrote again after the failure")
	}
}

func TestWriterWaitsOutAFullDisk(t *testing.T) {
	store := &slowStore{begun: make(chan int, 9), proceed: make(chan error, 9)}
	done := make(chan error, 1)
	w := startWriter(store, slog.New(slog.DiscardHandler), func(_ uint64, err error) { done <- err })
	store.proceed <- fmt.Errorf("append: %w", wal.ErrDiskFull)
	store.proceed <- wal.ErrDiskFull
	store.proceed <- nil
	w.put(1, &protocol.Write{})
	if err := <-done; err != nil || len(store.begun) != 3 {
		t.Fatalf("reported %v after %d tries, want success at the third", err, len(store.begun))
	}
	w.stop()
}

func TestWriterWaitsOutALackOfDescriptorsAndNamesIt(t *testing.T) {
	refusals := 0
	dir, err := wal.OpenDir(t.TempDir(), wal.Owner{Cluster: "c", Member: "n1"}, wal.Options{Before: func(operation, _ string) error {
		if operation != "write" || refusals == 0 {
			return nil
		}
		refusals--
		return syscall.EMFILE
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	store, err := dir.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	refusals = 2
	var log strings.Builder
	done := make(chan error, 1)
	w := startWriter(store, slog.New(slog.NewTextHandler(&log, nil)), func(_ uint64, err error) { done <- err })
	defer w.stop()
	w.put(1, &protocol.Write{Level: protocol.MaxLevel})
	if err := <-done; err != nil || store.Level() != protocol.MaxLevel {
		t.Fatalf("reported %v at level %d", err, store.Level())
	}
	if text := log.String(); strings.Count(text, "LimitNOFILE") != 1 || strings.Contains(text, "free space") {
		t.Errorf("the log says:\n%s", text)
	}
}

// toldStore tells when it finds no room.
type toldStore struct {
	*wal.Store
	refused chan struct{}
}

func (s *toldStore) Commit(writes ...*protocol.Write) error {
	err := s.Store.Commit(writes...)
	if errors.Is(err, wal.ErrDiskFull) {
		select {
		case s.refused <- struct{}{}:
		default:
		}
	}
	return err
}

// What makes room may come when an entry waits for it already, and others behind that.
func TestWriterMakesRoomWithWhatIsQueuedLater(t *testing.T) {
	dir, err := wal.OpenDir(t.TempDir(), wal.Owner{Cluster: "c", Member: "n1"}, wal.Options{MaxBytes: 24 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	store, err := dir.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	full := &toldStore{store, make(chan struct{}, 1)}
	done := make(chan uint64, 1)
	w := startWriter(full, slog.New(slog.DiscardHandler), func(id uint64, err error) { done <- id })
	defer w.stop()
	var dead []uint64
	entry := func(index uint64) *protocol.Write {
		return &protocol.Write{Entries: []protocol.Entry{{Index: index, Term: 1, Kind: protocol.KindBatch, Data: make([]byte, 300<<10)}}}
	}
	index := uint64(0)
	for waits := false; !waits; {
		index++
		w.put(index, entry(index))
		select {
		case <-done:
			dead = append(dead, index)
		case <-full.refused:
			waits = true
		}
	}
	w.put(index+1, entry(index+1))
	last := dead[len(dead)-1]
	w.put(index+2, &protocol.Write{Checkpoint: &protocol.Checkpoint{Index: last, Horizon: last, Dead: dead}})
	if first, rest := <-done, <-done; first != index || rest != index+2 {
		t.Errorf("reported %d and %d, want %d and %d", first, rest, index, index+2)
	}
}

func TestWriterMakesRoomWithACheckpoint(t *testing.T) {
	store := &slowStore{begun: make(chan int, 9), proceed: make(chan error, 9)}
	done := make(chan error, 1)
	w := startWriter(store, slog.New(slog.DiscardHandler), func(_ uint64, err error) { done <- err })
	store.proceed <- wal.ErrDiskFull // both together
	store.proceed <- nil             // the checkpoint alone
	store.proceed <- nil             // the rest
	w.mu.Lock()                      // both at once, so that they are taken together
	w.queue = append(w.queue, member.Queued{ID: 1, Write: &protocol.Write{}}, member.Queued{ID: 2, Write: &protocol.Write{Checkpoint: &protocol.Checkpoint{}}})
	w.mu.Unlock()
	w.filled.Signal()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if together, alone := <-store.begun, <-store.begun; together != 2 || alone != 1 {
		t.Fatalf("commits of %d and %d writes, want both and then the checkpoint alone", together, alone)
	}
	w.stop()
}
