// Uplinkbench measures store and forward between a site of three nodes and its hub, over slow lines.
//
//	go run ./test/uplinkbench [-only REGEXP] [-parallel N] [-binary FILE] [-dir DIRECTORY] [-keep]
//
// The cases mostly wait, so several run side by side. A relay that waits for a processor slows its line down, so
// lower -parallel on a busy machine. The case "fast" needs the processors, and runs only if
// -only names it. A time runs from the creation of the source until its stream has all messages. Payloads
// are random, so compression does not help.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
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

type options struct {
	benchmark.Options
	only     *regexp.Regexp
	parallel int
	keep     bool
	programs map[string]string // by the source of their target
}

func main() { benchmark.Main(parse, run) }

func parse(args []string) (*options, error) {
	o, flags := &options{Options: benchmark.Options{Dir: os.TempDir()}, only: regexp.MustCompile("")}, flag.NewFlagSet("uplinkbench", flag.ContinueOnError)
	flags.TextVar(o.only, "only", o.only, "run the cases whose names match this regular expression")
	flags.IntVar(&o.parallel, "parallel", 4, "how many cases run at once")
	flags.StringVar(&o.Binary, "program", "", "the same as -binary")
	flags.BoolVar(&o.keep, "keep", false, "keep the stores and logs")
	return o, o.Parse(flags, args)
}

func run(s *benchmark.Scope, o *options, out io.Writer) {
	o.programs = o.Build(s, benchmark.Holdfast, servers.SingleNATS)
	rows, failures := make([]string, len(scenarios)), make([]error, len(scenarios))
	var running sync.WaitGroup
	slots := make(chan struct{}, max(o.parallel, 1))
	for i, c := range scenarios {
		if !o.only.MatchString(c.name) || c.kbit == 0 && o.only.String() == "" || s.Ctx.Err() != nil {
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			err := benchmark.Run(s.Ctx, func(s *benchmark.Scope) {
				t := &turn{Scope: s, scenario: c}
				rows[i] = fmt.Sprintf("| %s | %d, %v | %s |\n", c.name, c.kbit, c.trip, t.measure(o))
			})
			if err != nil {
				failures[i] = fmt.Errorf("%s: %w", c.name, err)
			}
		})
		servers.Wait(s.Ctx, time.Second) // a start takes the processors
	}
	running.Wait()
	fmt.Fprint(out, benchmark.Header("case", "kbit/s, round trip", "streams × messages × bytes", "time", "line used", "sent per stored",
		"fairness", "request waits", "disconnects, new leaders"), strings.Join(rows, ""))
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Fprintln(out, "\nload average:", strings.Fields(string(load))[:3])
	}
	must.Do(errors.Join(failures...))
}
