package migrate_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
)

// BenchmarkMigrate times the command beside "nats backup stream" and its restore, from one
// nats-server into three Holdfast processes.
func BenchmarkMigrate(b *testing.B) {
	nats, err := exec.LookPath("nats")
	if err != nil {
		b.Skip("the nats command is not in PATH; go install github.com/nats-io/natscli/nats@v0.5.0")
	}
	holdfast := filepath.Join(b.TempDir(), "holdfast")
	check(b, servers.Build(b.Context(), "", holdfast, servers.Targets[0].Source))
	for _, load := range []struct{ count, size int }{{1_000_000, 128}, {20_000, 16 << 10}} {
		b.Run(fmt.Sprintf("%dx%dB", load.count, load.size), func(b *testing.B) {
			from, to := startSource(b, ""), startProcesses(b, holdfast)
			from.create("S", ``)
			payload, random := make([]byte, load.size), rand.NewChaCha8([32]byte{})
			for i := range load.count {
				random.Read(payload[:load.size/2]) // the other half compresses
				if check(b, from.conn.Publish("S.x", payload)); i%1000 == 999 {
					from.awaitMessages("S", uint64(i+1))
				}
			}
			source, target := from.conn.ConnectedUrl(), to.conn.ConnectedUrl()
			var viaBackup, first, second time.Duration
			var peakKB int64
			run := func(took *time.Duration, words ...string) {
				elapsed, usedKB := timeCommand(b, words)
				if *took += elapsed; words[0] == holdfast {
					peakKB = max(peakKB, usedKB)
				}
			}
			empty := func() {
				to.awaitMessages("S", uint64(load.count))
				to.api("STREAM.DELETE.S", "")
			}
			for b.Loop() {
				backup := filepath.Join(b.TempDir(), "backup")
				run(&viaBackup, nats, "--no-context", "-s", source, "backup", "stream", "--no-progress", "S", backup)
				run(&viaBackup, nats, "--no-context", "-s", target, "backup", "restore", "stream", "--no-progress", backup)
				empty()
				run(&first, holdfast, "migrate", "--from", source, "--server", target)
				run(&second, holdfast, "migrate", "--from", source, "--server", target)
				empty()
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(b.N*load.count)/first.Seconds(), "migrated/s")
			b.ReportMetric(float64(b.N*load.count)/viaBackup.Seconds(), "backup+restore/s")
			b.ReportMetric(viaBackup.Seconds()/first.Seconds(), "ratio")
			b.ReportMetric(second.Seconds()/float64(b.N), "s/second-run")
			b.ReportMetric(float64(peakKB>>10), "peak-MiB")
		})
	}
}

func startProcesses(b *testing.B, holdfast string) *side {
	cluster := &servers.Cluster{Name: "target", Folder: b.TempDir()}
	nodes := must(cluster.OnLoopback(servers.Targets[0], holdfast, 3))
	for _, n := range nodes {
		check(b, n.Start())
		b.Cleanup(n.Process.Kill)
	}
	return connect(b, nodes[0].URL())
}

// timeCommand runs a command, and samples its peak memory. The figure of wait(2) would include the
// memory of this process, which the child inherits until it executes the command.
func timeCommand(b *testing.B, words []string) (took time.Duration, peakKB int64) {
	var out strings.Builder
	command, began, ended := exec.Command(words[0], words[1:]...), time.Now(), make(chan error)
	command.Stdout, command.Stderr = &out, &out
	check(b, command.Start())
	go func() { ended <- command.Wait() }()
	for {
		select {
		case err := <-ended:
			if err != nil {
				b.Fatalf("%q: %v\n%s", words, err, &out)
			}
			return time.Since(began), peakKB
		case <-time.After(50 * time.Millisecond):
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", command.Process.Pid))
			if _, rest, found := strings.Cut(string(status), "VmHWM:"); found {
				fmt.Sscan(rest, &peakKB)
			}
		}
	}
}
