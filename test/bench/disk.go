package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/test/servers"
)

// diskWriteBytes is about the size of a commit under an asynchronous load.
const diskWriteBytes = 512 << 10

// disk measures how many messages the disk allows for any system that syncs three copies of each:
// one writer for each replica appends to a file, and syncs after every write.
func (t *turn) disk(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var written atomic.Int64
	var writing sync.WaitGroup
	failures := make([]error, replicas)
	for i := range failures {
		writing.Go(func() { failures[i] = appendAndSync(ctx, filepath.Join(t.cluster.Folder, strconv.Itoa(i)), &written) })
	}
	servers.Wait(ctx, t.warmUp())
	began, first := time.Now(), written.Load()
	servers.Wait(ctx, t.length)
	bytesPerSecond := float64(written.Load()-first) / replicas / time.Since(began).Seconds()
	stop()
	writing.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	t.add("messages of 1 KiB", perSecond, bytesPerSecond/float64(medium.size))
	t.add("messages of 16 KiB", perSecond, bytesPerSecond/float64(large.size))
	return nil
}

// appendAndSync writes a new file until ctx ends, and then removes it.
func appendAndSync(ctx context.Context, path string, written *atomic.Int64) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL|os.O_SYNC, 0o600)
	if err != nil {
		return err
	}
	for data := payload(diskWriteBytes); err == nil && ctx.Err() == nil; written.Add(diskWriteBytes) {
		_, err = file.Write(data)
	}
	return errors.Join(err, file.Close(), os.Remove(path))
}
