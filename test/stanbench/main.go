package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/nats-io/stan.go"
	"golang.org/x/sys/unix"

	"holdfast/test/servers"
)

const timeout = 2 * time.Minute

var (
	messages = flag.Int("messages", 300_000, "how many messages are published asynchronously and then read")
	rounds   = flag.Int("rounds", 3, "how often each server takes its turn")
	parent   = flag.String("dir", os.TempDir(), "a directory on the disk to measure")

	loads = []string{"asynchronous publishes", "deliveries with acks", "synchronous publishes"}
)

func main() {
	flag.Parse()
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "stanbench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	if *messages < 1 || *rounds < 1 {
		return errors.New("-messages and -rounds must be at least 1")
	}
	dir, err := os.MkdirTemp(*parent, "holdfast-stanbench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	programs := []string{filepath.Join(dir, "holdfast"), filepath.Join(dir, "nats-streaming-server")}
	install := exec.CommandContext(ctx, "go", "install", "github.com/nats-io/nats-streaming-server@v0.25.6")
	install.Env, install.Stderr = append(os.Environ(), "CGO_ENABLED=0", "GOBIN="+dir), os.Stderr
	if err := install.Run(); err != nil {
		return fmt.Errorf("build nats-streaming-server: %w", err)
	}
	if err := servers.Build(ctx, "", programs[0], servers.Targets[0].Source); err != nil {
		return err
	}
	var rates, costs [2][3][]float64
	for range *rounds {
		for i, target := range []*servers.Target{servers.Targets[0], {Name: "nats-streaming-server", Configure: configureOriginal}} {
			measured, err := turn(ctx, dir, target, programs[i])
			if err != nil {
				return fmt.Errorf("%s: %w", target.Name, err)
			}
			for load, m := range measured {
				rates[i][load] = append(rates[i][load], float64(m.count)/m.took.Seconds())
				costs[i][load] = append(costs[i][load], m.processor.Seconds()*1e6/float64(m.count))
			}
		}
	}
	printTable("128 B", "%.0f/s", &rates)
	fmt.Println()
	printTable("processor time", "%.1f µs", &costs)
	return nil
}

// printTable prints the medians of the figures, which are by server and load.
func printTable(title, format string, figures *[2][3][]float64) {
	fmt.Printf("| %s | Holdfast | nats-streaming-server | ratio |\n| --- | ---: | ---: | ---: |\n", title)
	for load, name := range loads {
		ours, theirs := slices.Sorted(slices.Values(figures[0][load]))[*rounds/2], slices.Sorted(slices.Values(figures[1][load]))[*rounds/2]
		fmt.Printf("| %s | "+format+" | "+format+" | %.2f |\n", name, ours, theirs, ours/theirs)
	}
}

// measurement is the outcome of one load.
type measurement struct {
	count           int
	took, processor time.Duration
}

// stopwatch starts a measurement, which the result ends.
func stopwatch(nodes []*servers.Node) func(count int) measurement {
	used := func() (sum time.Duration) {
		for _, n := range nodes {
			sum += processorTime(n.Process.PID())
		}
		return sum
	}
	began, before := time.Now(), used()
	return func(count int) measurement { return measurement{count, time.Since(began), used() - before} }
}

// processorTime returns the user and system time of a process, or 0 if it has ended.
func processorTime(pid int) time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(int32(^pid<<3|2), &t) // the clock that clock_getcpuclockid(3) returns
	return time.Duration(t.Nano())
}

func configureOriginal(c *servers.Cluster, m *servers.Member) ([]string, error) {
	var routes, peers []string
	for _, other := range c.Members {
		if other != m {
			routes, peers = append(routes, `"nats-route://`+other.Address(servers.RoutePort)+`"`), append(peers, `"`+other.Name+`"`)
		}
	}
	file := filepath.Join(m.Folder, "stan.conf")
	return []string{"-c", file}, os.WriteFile(file, fmt.Appendf(nil, `listen: %q
http: %q
cluster { name: bench, listen: %q, routes: [%s] }
streaming {
  store: file
  dir: %q
  cluster { node_id: %q, peers: [%s], log_path: %q, sync: true }
}
`, m.Address(servers.ClientPort), m.Address(servers.MonitorPort), m.Address(servers.RoutePort), strings.Join(routes, ", "),
		m.Store, m.Name, strings.Join(peers, ", "), filepath.Join(m.Folder, "raft")), 0o600)
}

// turn starts a cluster and measures all loads.
func turn(ctx context.Context, dir string, target *servers.Target, program string) ([]measurement, error) {
	folder, err := os.MkdirTemp(dir, "cluster-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(folder)
	c := &servers.Cluster{Name: "bench", Folder: folder, Streaming: true}
	nodes, err := c.OnLoopback(target, program, 3)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if err := n.Start(); err != nil {
			return nil, err
		}
		defer n.Process.Kill()
	}
	var sc stan.Conn
	if err := servers.Await(ctx, timeout, 100*time.Millisecond, func() (err error) {
		for _, n := range nodes {
			var page struct{ Role string }
			if n.Get("/streaming/serverz", &page) == nil && page.Role == "Leader" {
				sc, err = stan.Connect("test-cluster", fmt.Sprint("bench", time.Now().UnixNano()), stan.NatsURL(n.URL()))
				return err
			}
		}
		return fmt.Errorf("no leader:\n%s", nodes[0].LastLines(5))
	}); err != nil {
		return nil, err
	}
	defer sc.Close()
	return measure(ctx, sc, nodes)
}

func measure(ctx context.Context, sc stan.Conn, nodes []*servers.Node) (all []measurement, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	payload, count := make([]byte, 128), *messages
	// timed runs start, and waits for count outcomes.
	timed := func(start func(outcomes chan<- error) error) error {
		outcomes, stop := make(chan error, count), stopwatch(nodes)
		err := start(outcomes)
		for left := count; left > 0 && err == nil; left-- {
			select {
			case err = <-outcomes:
			case <-ctx.Done():
				err = ctx.Err()
			}
		}
		all = append(all, stop(count))
		return err
	}
	if err := timed(func(outcomes chan<- error) (err error) {
		acked := func(_ string, err error) { outcomes <- err }
		for i := 0; i < count && err == nil; i++ {
			_, err = sc.PublishAsync("async", payload, acked)
		}
		return err
	}); err != nil {
		return nil, err
	}
	if err := timed(func(outcomes chan<- error) error {
		_, err := sc.Subscribe("async", func(m *stan.Msg) {
			if !m.Redelivered {
				outcomes <- nil
			}
		}, stan.DeliverAllAvailable())
		return err
	}); err != nil {
		return nil, err
	}
	began, published, stop := time.Now(), 0, stopwatch(nodes)
	for ; time.Since(began) < 2*time.Second && err == nil; published++ {
		err = sc.Publish("sync", payload)
	}
	return append(all, stop(published)), err
}
