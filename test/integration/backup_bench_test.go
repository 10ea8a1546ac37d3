package integration

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// BenchmarkPublishDuringBackup reports the rate of publishes to three nodes while the leader takes
// backups without a break, as a share of the rate without a backup. The two phases take turns in each
// iteration, so a drift of the machine affects both. Run it with -benchtime 5x.
func BenchmarkPublishDuringBackup(b *testing.B) {
	const phase = 2 * time.Second
	leader := startCluster(b, 3).waitFormed(b)
	nc := leader.connect(b)
	js, err := jetstream.New(nc)
	must(b, err)
	for _, name := range []string{"stored", "load"} {
		_, err = js.CreateStream(b.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{name}})
		must(b, err)
	}
	load, err := js.Stream(b.Context(), "load")
	must(b, err)
	noise := make([]byte, 32<<10)
	for range 4096 { // 256 MiB that compress to a half
		rand.Read(noise)
		_, err := js.Publish(b.Context(), "stored", hex.AppendEncode(nil, noise))
		must(b, err)
	}
	publish := func(b *testing.B, window int) (count int) {
		for end := time.Now().Add(phase); time.Now().Before(end); count += window {
			var last jetstream.PubAckFuture
			for range window {
				last, err = js.PublishAsync("load", noise[:128])
				must(b, err)
			}
			select {
			case <-last.Ok():
			case err := <-last.Err():
				b.Fatal(err)
			}
		}
		return count
	}
	for _, c := range []struct {
		name   string
		window int
	}{{"synchronous", 1}, {"asynchronous", 2000}} {
		b.Run(c.name, func(b *testing.B) {
			alone, beside := 0, 0
			for b.Loop() {
				alone += publish(b, c.window)
				stop := leader.keepBackingUp(b)
				beside += publish(b, c.window)
				stop()
				must(b, load.Purge(b.Context()))
			}
			b.ReportMetric(float64(alone)/phase.Seconds()/float64(b.N), "alone-msgs/s")
			b.ReportMetric(float64(beside)/float64(alone), "ratio")
		})
	}
}

// keepBackingUp takes one backup after the other until stop is called.
func (n *node) keepBackingUp(b *testing.B) (stop func()) {
	ctx, cancel := context.WithCancel(b.Context())
	file := filepath.Join(b.TempDir(), "backup")
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			command := exec.CommandContext(ctx, program, "backup", "--monitor", n.monitorAddress(), "--file", file)
			command.Cancel = func() error { return command.Process.Signal(syscall.SIGTERM) }
			if out, err := command.CombinedOutput(); err != nil && ctx.Err() == nil {
				b.Errorf("backup: %v\n%s", err, out)
				return
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
