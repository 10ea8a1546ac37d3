// Stanbench compares three Holdfast nodes with three nodes of nats-streaming-server that sync their
// Raft log. It builds that server from its module, because the one of `make tools` is not optimized.
//
//	go run ./test/stanbench [-messages N] [-rounds N] [-dir DIRECTORY] [-binary FILE]
//
// The client is stan.go with its defaults, connected to the leader. It publishes messages of 128 bytes
// asynchronously, subscribes to them with acks, and then publishes one at a time. The servers take
// turns, each time from an empty store, and a figure is the median of its rounds. The processor time
// is that of the three servers, which other load distorts less.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/nats-io/stan.go"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const timeout = 2 * time.Minute

type options struct {
	benchmark.Options
	messages int
}

func main() { benchmark.Main(parse, run) }

func parse(args []string) (options, error) {
	o, flags := options{Options: benchmark.Options{Dir: os.TempDir(), Rounds: 3}}, flag.NewFlagSet("stanbench", flag.ContinueOnError)
	flags.IntVar(&o.messages, "messages", 300_000, "how many messages are published asynchronously and then read")
	err := o.Parse(flags, args)
	if err == nil && o.messages < 1 {
		err = errors.New("-messages must be above 0")
	}
	return o, err
}

func run(s *benchmark.Scope, o options, out io.Writer) {
	const name = "nats-streaming-server"
	dir := s.TempDir(o.Dir)
	install := exec.CommandContext(s.Ctx, "go", "install", "github.com/nats-io/nats-streaming-server@v0.25.6")
	install.Env, install.Stderr = append(os.Environ(), "CGO_ENABLED=0", "GOBIN="+dir), os.Stderr
	must.Do(install.Run())
	original := &servers.Target{Name: name, Title: name, Source: filepath.Join(dir, name), Configure: configureOriginal}
	results := benchmark.NewResults(benchmark.Holdfast, original)
	programs := o.Build(s, results.Targets...)
	err := benchmark.Rounds(s.Ctx, "128 B", o.Rounds, results.Targets, func(s *benchmark.Scope, target *servers.Target, _ int) {
		c := &benchmark.Cluster{Cluster: servers.Cluster{Name: "bench", Streaming: true}, Target: target, Program: programs[target.Source], Size: 3}
		c.Create(s, o.Dir)
		c.Start()
		measure(s, c, o.messages, results)
	})
	fmt.Fprint(out, results.Table(results.Figures), results.Legend())
	must.Do(err)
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

// connect connects to the leader, once there is one.
func connect(ctx context.Context, c *benchmark.Cluster) (sc stan.Conn) {
	c.Await(ctx, timeout, 100*time.Millisecond, func() (err error) {
		for _, n := range c.Nodes {
			var page struct{ Role string }
			if n.Get("/streaming/serverz", &page) == nil && page.Role == "Leader" {
				sc, err = stan.Connect("test-cluster", fmt.Sprint("bench", time.Now().UnixNano()), stan.NatsURL(n.URL()))
				return err
			}
		}
		return errors.New("no leader was elected")
	})
	return sc
}

// measure runs all loads.
func measure(s *benchmark.Scope, c *benchmark.Cluster, messages int, results *benchmark.Results) {
	sc := connect(s.Ctx, c)
	defer sc.Close()
	s.Limit(timeout)
	load := func(title string, work func() (count int)) {
		read := benchmark.Meter(c.Nodes...)
		count := work()
		used := read()
		results.Add(c.Target, title, "", benchmark.PerSecond, used.Rate(count))
		results.Add(c.Target, title, "processor time per message", benchmark.Microseconds, used.ProcessorEach(count))
	}
	payload, outcomes := make([]byte, 128), make(chan error, messages)
	awaitOutcomes := func() int {
		for range messages {
			select {
			case err := <-outcomes:
				must.Do(err)
			case <-s.Ctx.Done():
				must.Do(s.Ctx.Err())
			}
		}
		return messages
	}
	load("asynchronous publishes", func() int {
		acked := func(_ string, err error) { outcomes <- err }
		for range messages {
			must.Get(sc.PublishAsync("async", payload, acked))
		}
		return awaitOutcomes()
	})
	load("deliveries with acks", func() int {
		must.Get(sc.Subscribe("async", func(m *stan.Msg) {
			if !m.Redelivered {
				outcomes <- nil
			}
		}, stan.DeliverAllAvailable()))
		return awaitOutcomes()
	})
	load("synchronous publishes", func() (published int) {
		for began := time.Now(); time.Since(began) < 2*time.Second; published++ {
			must.Do(sc.Publish("sync", payload))
		}
		return published
	})
}
