package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"holdfast/test/servers"
)

// sampleTime is the pause between two looks at a returning follower.
const sampleTime = 50 * time.Millisecond

func (h *history) leaderAndFollower(ctx context.Context) (leader, follower *node, err error) {
	leader, err = h.stream(ctx, h.config)
	return leader, h.cluster.nodes[slices.IndexFunc(h.cluster.nodes, func(n *node) bool { return n != leader })], err
}

// hasAll returns nil once a follower serves and stores every message.
func (h *history) hasAll(leader, follower *node) error {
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
func (h *history) bringBack(ctx context.Context, leader, follower *node, sample func()) error {
	began := time.Now()
	if err := follower.Start(); err != nil {
		return err
	}
	err := servers.Await(ctx, historyTime, sampleTime, func() error {
		if sample(); !follower.Process.Running() {
			return nil
		}
		return h.hasAll(leader, follower)
	})
	if err = errors.Join(err, follower.Ended()); err == nil {
		h.add("until it has everything", seconds, time.Since(began).Seconds())
	}
	return err
}

func (h *history) coldStart(ctx context.Context) error {
	leader, follower, err := h.leaderAndFollower(ctx)
	if err != nil {
		return err
	}
	follower.Process.Kill()
	if err := errors.Join(eachFile(follower.Store, evict), h.bringBack(ctx, leader, follower, func() {})); err != nil {
		return err
	}
	used, err := usageOf(follower)
	if err == nil {
		h.add("read", mebibytes, float64(used.read))
	}
	return err
}

// catchUp publishes a burst while a follower is stopped. Its figures include the packing after its return.
func (h *history) catchUp(b burst) func(context.Context) error {
	return func(ctx context.Context) error {
		leader, follower, err := h.leaderAndFollower(ctx)
		if err != nil {
			return err
		}
		var peak int64
		sample := func() {
			_, occupied, _ := follower.StoreBytes() // the last call below reports an error
			peak = max(peak, occupied)
		}
		follower.Process.Stop(stopTime)
		if err := errors.Join(h.publish(ctx, leader, b), h.bringBack(ctx, leader, follower, sample)); err != nil {
			return err
		}
		for began := time.Now(); time.Since(began) < h.settle && servers.Wait(ctx, sampleTime); {
			sample()
		}
		used, err := usageOf(follower)
		_, final, sizeErr := follower.StoreBytes()
		if err = errors.Join(err, sizeErr); err == nil {
			h.add("written, × what it missed", times, float64(used.written)/float64(b.bytes))
			h.add("disk needed, × the store", times, float64(max(peak, final))/float64(final))
		}
		return err
	}
}

// eachFile visits the regular files below a path. It skips what is missing.
func eachFile(root string, visit func(path string, size int64) error) error {
	return filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			err = visit(path, info.Size())
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// evict takes a file out of the page cache, which needs no privileges.
func evict(path string, _ int64) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}
