package main

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
)

// diskWriteBytes is about the size of a commit under an asynchronous load.
const diskWriteBytes = 512 << 10

// disk measures how many messages the disk allows for any system that syncs three copies of each:
// one writer for each replica appends to a file, and syncs after every write.
func (t *turn) disk() {
	var written atomic.Int64
	dir := t.TempDir(t.cluster.Folder)
	t.Background(func(ctx context.Context) {
		t.Parallel(replicas, replicas, func(i int) {
			file := must.Get(os.OpenFile(filepath.Join(dir, strconv.Itoa(i)), os.O_WRONLY|os.O_CREATE|os.O_EXCL|os.O_SYNC, 0o600))
			defer file.Close()
			for data := payload(diskWriteBytes); ctx.Err() == nil; written.Add(diskWriteBytes) {
				must.Get(file.Write(data))
			}
		})
	})
	t.Sleep(t.warmUp())
	began, first := time.Now(), written.Load()
	t.Sleep(t.Length)
	bytesPerSecond := float64(written.Load()-first) / replicas / time.Since(began).Seconds()
	t.add("messages of 1 KiB", benchmark.PerSecond, bytesPerSecond/float64(medium.size))
	t.add("messages of 16 KiB", benchmark.PerSecond, bytesPerSecond/float64(large.size))
}
