package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// sampleTime is the pause between two looks at a returning follower.
const sampleTime = 50 * time.Millisecond

// hasAll returns nil once a follower serves and stores every message.
func (h *history) hasAll(leader, follower *servers.Node) error {
	if h.isHoldfast() {
		ahead, err := leader.Status()
		own, ownErr := follower.Status()
		return errors.Join(err, ownErr, reached("entries are applied", own.Applied, ahead.Commit), h.cluster.Whole())
	}
	var stored struct{ Messages uint64 }
	err := errors.Join(follower.Get("/healthz", &struct{}{}), follower.Get("/jsz", &stored))
	return errors.Join(err, reached("messages are stored", stored.Messages, h.messages))
}

// bringBack starts a follower, and records the time until it has every message. It calls sample meanwhile.
func (h *history) bringBack(leader, follower *servers.Node, sample func()) {
	began := time.Now()
	must.Do(follower.Start())
	h.cluster.Await(h.Ctx, historyTime, sampleTime, func() error {
		sample()
		return h.hasAll(leader, follower)
	})
	h.add("until it has everything", benchmark.Seconds, time.Since(began).Seconds())
}

func (h *history) coldStart() {
	leader := h.stream(h.config)
	follower := h.cluster.Except(leader)[0]
	follower.Process.Kill()
	eachFile(follower.Store, evict)
	h.bringBack(leader, follower, func() {})
	h.add("read", benchmark.Mebibytes, float64(benchmark.UsedBy(follower).Read))
}

// catchUp publishes a burst while a follower is stopped. Its figures include the packing after its return.
func (h *history) catchUp(b burst) func() {
	return func() {
		leader := h.stream(h.config)
		follower := h.cluster.Except(leader)[0]
		var peak float64
		sample := func() {
			_, occupied, _ := follower.StoreBytes() // occupiedBytes below reports an error
			peak = max(peak, float64(occupied))
		}
		follower.Process.Stop(stopTime)
		h.publish(leader, b)
		h.bringBack(leader, follower, sample)
		for began := time.Now(); time.Since(began) < h.settle; sample() {
			h.Sleep(sampleTime)
		}
		written, final := benchmark.UsedBy(follower).Written, occupiedBytes(follower)
		h.add("written, × what it missed", times, float64(written)/float64(b.bytes))
		h.add("disk needed, × the store", times, max(peak, final)/final)
	}
}

// eachFile visits the regular files below a path. It skips what is missing.
func eachFile(root string, visit func(path string, size int64)) {
	must.Do(filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			visit(path, info.Size())
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}))
}

// evict takes a file out of the page cache, which needs no privileges.
func evict(path string, _ int64) {
	f := must.Get(os.Open(path))
	must.Do(errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close()))
}
