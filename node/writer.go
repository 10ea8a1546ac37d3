package node

import (
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holdfast/node/internal/ops/collect/workmeter"
	"holdfast/node/member"
	"holdfast/protocol"
	"holdfast/wal"
)

// writer is the goroutine that talks to the disk, so that the loop never waits
// for it. Everything that is queued while one transaction runs goes into the
// next one together: the disk's own latency sets the size of the group.
type writer struct {
	store    member.Committer
	done     func(id uint64, err error) // called from the writer's goroutine
	logger   *slog.Logger
	stopping chan struct{} // closed by stop
	ended    chan struct{}
	keeper   keeper // the same store; nil: it needs none
	folding  *time.Timer
	trimming *time.Timer
	waits    bool // trimming is set; of the writer's goroutine

	mu         sync.Mutex
	filled     sync.Cond // there is something to do, or closed
	queue      []member.Queued
	fold, trim bool // it is time to
	closed     bool
}

// keeper is a Committer that wants to be tidied up: see wal.Store.
type keeper interface {
	Fold() error
	Trim() (again time.Duration, err error)
	OnFreed(wake func())
}

// foldAfter without a write, the store's index takes over the frames, because the scrub reads
// their small entries only from memory. That costs more writes than a message, so a message once a
// minute does not cause it each time.
const foldAfter = 5 * time.Minute

// trimAfter a write, room that is free in the file is given back to the disk.
const trimAfter = time.Second

// fullDiskPause is how long a full disk is left alone before the next try.
const fullDiskPause = 200 * time.Millisecond

// startWriter starts a writer over store. done is told the ID of the last write
// that became durable, or the first error, after which nothing more is written.
func startWriter(store member.Committer, logger *slog.Logger, done func(id uint64, err error)) *writer {
	w := &writer{store: store, done: done, logger: logger, stopping: make(chan struct{}), ended: make(chan struct{})}
	w.filled.L = &w.mu
	w.keeper, _ = store.(keeper)
	w.folding = time.AfterFunc(foldAfter, func() { w.remind(&w.fold) })
	w.trimming = time.AfterFunc(trimAfter, func() { w.remind(&w.trim) })
	w.waits = true
	if w.keeper != nil {
		w.keeper.OnFreed(func() { w.remind(&w.trim) })
	}
	go w.run()
	return w
}

// remind says that it is time for something.
func (w *writer) remind(due *bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*due = true
	w.filled.Signal()
}

// put queues a write; IDs rise. After stop it is dropped.
func (w *writer) put(id uint64, write *protocol.Write) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed {
		w.queue = append(w.queue, member.Queued{ID: id, Write: write})
		w.filled.Signal()
	}
}

// take waits for something to do, and moves what is to be written to batch, which is
// empty. ended: the writer is stopped and everything is taken.
func (w *writer) take(batch []member.Queued) (_ []member.Queued, fold, trim, ended bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.queue) == 0 && !w.closed && !w.fold && !w.trim {
		w.filled.Wait()
	}
	batch = append(batch, w.queue...)
	clear(w.queue)
	w.queue = w.queue[:0]
	fold, trim, w.fold, w.trim = w.fold, w.trim, false, false
	return batch, fold, trim, w.closed && len(batch) == 0
}

// stop waits until everything that was queued is written.
func (w *writer) stop() {
	close(w.stopping)
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.filled.Signal()
	<-w.ended
}

func (w *writer) run() {
	defer close(w.ended)
	defer w.folding.Stop()
	defer w.trimming.Stop()
	var batch []member.Queued
	var writes []*protocol.Write
	for {
		var fold, trim, ended bool
		if batch, fold, trim, ended = w.take(batch[:0]); ended {
			return
		}
		writes = writes[:0]
		last := uint64(0)
		for _, queued := range batch {
			writes, last = append(writes, queued.Write), queued.ID
		}
		var err error
		if len(writes) > 0 {
			err = w.commit(writes)
			w.folding.Reset(foldAfter)
			w.done(last, err)
		}
		clear(batch)
		clear(writes)
		if err == nil {
			if err = w.keep(fold && len(writes) == 0, trim); err != nil {
				w.done(0, err)
			}
		}
		if err != nil {
			return
		}
	}
}

// keep tidies the store up.
func (w *writer) keep(fold, trim bool) (err error) {
	if w.keeper == nil {
		return nil
	}
	if fold {
		if err = w.keeper.Fold(); errors.Is(err, wal.ErrDiskFull) { // the frames stay
			err = nil
		}
	}
	again := trimAfter
	if trim && err == nil {
		w.waits = false
		again, err = w.keeper.Trim()
	}
	if !w.waits && again > 0 {
		w.waits = true
		w.trimming.Reset(again)
	}
	return err
}

// commit makes the writes durable. A full disk is no failure: nothing was
// written, the store is unharmed, and the same writes are tried again until
// there is room or the writer is stopped, with what frees room of those behind
// them. Meanwhile the node acknowledges nothing. A lack of descriptors is treated alike.
func (w *writer) commit(writes []*protocol.Write) error {
	var logged writeDelay
	for {
		err := member.Commit(w.store, writes)
		if !errors.Is(err, wal.ErrDiskFull) {
			if logged.ended != "" && err == nil {
				w.logger.Info(logged.ended)
			}
			return err
		}
		if delay := delayOf(err); delay != logged {
			logged = delay
			w.logger.Error(delay.began, "error", err)
		}
		select {
		case <-w.stopping:
			return err
		case <-time.After(fullDiskPause):
		}
		w.mu.Lock()
		writes = append(slices.Clip(writes), member.TakeFreeing(w.queue)...)
		w.mu.Unlock()
	}
}

// writeDelay holds the log lines for one reason why a write waits.
type writeDelay struct{ began, ended string }

func delayOf(err error) writeDelay {
	if errors.Is(err, wal.ErrNoResources) {
		return writeDelay{"the store cannot open a file: nothing is acknowledged until it can", "the store can open files again"}
	}
	return writeDelay{"the disk is full: nothing is acknowledged until there is free space", "the disk has free space again"}
}

// timedStore reports the duration of each successful commit.
type timedStore struct {
	*wal.Store
	meter *workmeter.Meter
}

func (s timedStore) Commit(writes ...*protocol.Write) error {
	begin := time.Now()
	err := s.Store.Commit(writes...)
	if err == nil {
		s.meter.Synced(time.Since(begin))
	}
	return err
}
