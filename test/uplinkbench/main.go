// Uplinkbench measures store and forward between a site of three nodes and its hub, over slow lines.
//
//	go run ./test/uplinkbench [-only REGEXP] [-parallel N] [-program HOLDFAST] [-dir DIRECTORY] [-keep]
//
// The cases mostly wait, so several run side by side. A relay that waits for a processor slows its line down, so
// lower -parallel on a busy machine. The case "fast" needs the processors, and runs only if
// -only names it. A time runs from the creation of the source until its stream has all messages. Payloads
// are random, so compression does not help.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"holdfast/test/servers"
)

// scenario is one row of the table.
type scenario struct {
	name                 string
	kbit, capKbit        int
	trip                 time.Duration
	streams, count, size int // count messages of size bytes in each stream; no streams: the site is idle
	pingInterval         string
	ownHub, down         bool // the hub is Holdfast; the site copies from the hub
}

const (
	satellite  = 1500 * time.Millisecond
	manualPing = "15s" // as in docs/operate/leafnodes.md
)

var scenarios = []scenario{
	{name: "three streams", kbit: 1000, streams: 3, count: 625, size: 4000},
	{name: "ping every 5 s", kbit: 512, streams: 1, count: 1000, size: 4000, pingInterval: "5s"},
	{name: "one message", kbit: 192, streams: 1, count: 1, size: 600_000, pingInterval: "5s"},
	{name: "largest message", kbit: 64, trip: satellite, streams: 1, count: 1, size: 1 << 20, pingInterval: manualPing},
	{name: "slowest", kbit: 64, trip: satellite, streams: 3, count: 300, size: 1000},
	{name: "slowest, own hub", kbit: 64, streams: 3, count: 300, size: 1000, ownHub: true, pingInterval: manualPing},
	{name: "slowest, down", kbit: 64, trip: satellite, streams: 3, count: 300, size: 1000, ownHub: true, down: true},
	{name: "large, down", kbit: 192, trip: satellite, streams: 2, count: 2, size: 600_000, ownHub: true, down: true, pingInterval: manualPing},
	{name: "satellite", kbit: 2000, trip: satellite, streams: 3, count: 2500, size: 4000, ownHub: true},
	{name: "capped at 256 kbit/s, down", kbit: 1000, capKbit: 256, streams: 2, count: 250, size: 4000, ownHub: true, down: true},
	{name: "idle", kbit: 64, ownHub: true},
	{name: "idle, ping every 15 s", kbit: 64, ownHub: true, pingInterval: manualPing},
	{name: "fast", streams: 1, count: 20_000, size: 4000},
}

var (
	only     = flag.String("only", "", "run the cases whose names match this regular expression")
	parallel = flag.Int("parallel", 4, "how many cases run at once")
	program  = flag.String("program", "", "measure this binary, and not the source")
	parent   = flag.String("dir", "", "the directory for the stores")
	keep     = flag.Bool("keep", false, "keep the stores and logs")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "uplinkbench:", err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	dir, err := os.MkdirTemp(*parent, "uplinkbench-")
	if err != nil {
		return err
	}
	if *keep {
		fmt.Println("stores and logs:", dir)
	} else {
		defer os.RemoveAll(dir)
	}
	if *program == "" {
		*program = filepath.Join(dir, "holdfast")
		if err := servers.Build(ctx, "", *program, "holdfast"); err != nil {
			return err
		}
	}
	natsProgram := filepath.Join(dir, "nats-server")
	if err := servers.Build(ctx, "", natsProgram, servers.SingleNATS.Source); err != nil {
		return err
	}
	rows, failures := make([]string, len(scenarios)), make([]error, len(scenarios))
	var running sync.WaitGroup
	slots := make(chan struct{}, max(*parallel, 1))
	for i, s := range scenarios {
		if !wanted.MatchString(s.name) || s.kbit == 0 && *only == "" {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			if figures, err := s.measure(ctx, filepath.Join(dir, fmt.Sprint(i)), natsProgram); err != nil {
				failures[i] = fmt.Errorf("%s: %w", s.name, err)
			} else {
				rows[i] = fmt.Sprintf("| %s | %d, %v | %s |\n", s.name, s.kbit, s.trip, figures)
			}
		})
		servers.Wait(ctx, time.Second) // a start takes the processors
	}
	running.Wait()
	fmt.Println("| case | kbit/s, round trip | streams × messages × bytes | time | line used | sent per stored | fairness | request waits | disconnects, new leaders |")
	fmt.Print(strings.Repeat("| --- ", 9), "|\n", strings.Join(rows, ""))
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Println("\nload average:", strings.Fields(string(load))[:3])
	}
	return errors.Join(failures...)
}
