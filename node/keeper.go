package node

import (
	"errors"
	"sync/atomic"
	"time"

	"holdfast/wal"
)

const (
	// foldAfter without a write, the store's index takes over the frames, because the scrub reads
	// their small entries only from memory. That costs more writes than a message, so a message once a
	// minute does not cause it each time.
	foldAfter = 5 * time.Minute
	// trimAfter a write, free space in the files is given back to the disk.
	trimAfter = time.Second
)

// keeper is the goroutine that folds and trims a store, beside the commits.
type keeper struct {
	store             *wal.Store
	folding, trimming *time.Timer
	trimIsSet         atomic.Bool
	filled            chan struct{} // a segment is nearly full
	stopping, ended   chan struct{}
}

// startKeeper starts a keeper. It calls failed with the first error of the store, and then ends.
func startKeeper(store *wal.Store, failed func(error)) *keeper {
	k := &keeper{
		store: store, folding: time.NewTimer(foldAfter), trimming: time.NewTimer(trimAfter),
		filled: make(chan struct{}, 1), stopping: make(chan struct{}), ended: make(chan struct{}),
	}
	k.trimIsSet.Store(true)
	store.OnFreed(func() { k.trimming.Reset(0) })
	store.OnFilled(func() {
		select {
		case k.filled <- struct{}{}:
		default:
		}
	})
	go func() {
		defer close(k.ended)
		if err := k.run(); err != nil {
			failed(err)
		}
	}()
	return k
}

// wrote notes a commit. Any goroutine may call it.
func (k *keeper) wrote() {
	k.folding.Reset(foldAfter)
	if !k.trimIsSet.Swap(true) {
		k.trimming.Reset(trimAfter)
	}
}

// stop waits for the end of the present step.
func (k *keeper) stop() {
	close(k.stopping)
	<-k.ended
}

func (k *keeper) run() error {
	for {
		var err error
		select {
		case <-k.stopping:
			return nil
		case <-k.filled:
			err = k.store.FoldAhead()
		case <-k.folding.C:
			err = k.store.Fold()
		case <-k.trimming.C:
			err = k.trim()
		}
		if err != nil && !errors.Is(err, wal.ErrDiskFull) { // on a full disk the frames stay
			return err
		}
	}
}

func (k *keeper) trim() error {
	k.trimIsSet.Store(false)
	again, err := k.store.Trim()
	if again > 0 {
		k.trimIsSet.Store(true)
		k.trimming.Reset(again)
	}
	return err
}
