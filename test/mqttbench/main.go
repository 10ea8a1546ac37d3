// Mqttbench compares Holdfast's MQTT broker with Mosquitto, which must be installed.
//
//	go run ./test/mqttbench [-only NAME,...] [-seconds N] [-rounds N] [-scale N] [-dir DIRECTORY] [-binary FILE] [-profiles DIRECTORY]
//
// Mosquitto has persistence and set_tcp_nodelay, and waits for no disk. Messages have 100 bytes, and subscribers have persistent
// sessions. The servers take turns, each load starts from an empty store, and a figure is the median of its rounds. A rate counts
// the messages that subscribers have got. The processor time is that of the servers, which other load distorts less.
//
// With -bystander, it measures instead how fleets of devices harm other clients of nodes with 512 MiB. That takes one round for each of -setups,
// and needs unshare(1) but no Mosquitto. docs/internals/benchmarks.md has the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

const defaultRAMDir = "/dev/shm"

type options struct {
	benchmark.Options
	only string
	// scale divides the numbers of sessions and retained messages, for a test.
	scale int

	bystander      bool
	restartBinary  string
	setups, ramDir string
}

func (o options) selects(name string) bool {
	return slices.ContainsFunc(strings.Split(o.only, ","), func(word string) bool { return strings.HasPrefix(name, word) })
}

func main() { benchmark.Main(parse, run) }

func parse(args []string) (options, error) {
	o := options{Options: benchmark.Options{Dir: os.TempDir(), Rounds: 3, Length: 3 * time.Second, Optimized: true}}
	flags := flag.NewFlagSet("mqttbench", flag.ContinueOnError)
	flags.IntVar(&o.scale, "scale", 1, "a divisor for the numbers of sessions and messages")
	flags.StringVar(&o.only, "only", "", "the loads whose names begin with one of these words")
	flags.BoolVar(&o.bystander, "bystander", false, "measure a bystander beside fleets, instead of the comparison")
	flags.StringVar(&o.restartBinary, "restart-binary", "", "with -bystander, another Holdfast for the start after the kill")
	flags.StringVar(&o.setups, "setups", "disk1,disk3,ram1,ram3", "with -bystander, the kinds of store and the numbers of nodes")
	flags.StringVar(&o.ramDir, "ram-dir", defaultRAMDir, "with -bystander, a directory on a RAM disk")
	err := o.Parse(flags, args)
	if err == nil && o.scale < 1 {
		err = errors.New("-scale must be above 0")
	}
	return o, err
}

func run(s *benchmark.Scope, o options, out io.Writer) {
	o.Binary = o.Build(s, benchmark.Holdfast)[benchmark.Holdfast.Source]
	if o.bystander {
		must.Do(runFleets(s.Ctx, o, out))
		return
	}
	results := benchmark.NewResults(benchmark.Holdfast, benchmark.Mosquitto)
	var failures error
	for _, l := range loads {
		if !o.selects(l.name) || s.Ctx.Err() != nil {
			continue
		}
		if err := allowFiles(l.sessions / o.scale); err != nil {
			fmt.Fprintf(out, "Not run: %s: %v.\n\n", l.title, err)
			continue
		}
		failures = errors.Join(failures, compare(s.Ctx, o, l, results))
	}
	fmt.Fprint(out, results.Table(results.Figures), results.Legend())
	must.Do(failures)
}

// measurement is the outcome of one turn.
type measurement struct {
	figure    float64 // in the unit of its load
	processor float64 // seconds for each counted thing; 0 if the load counts none
	peakBytes int64   // of resident memory; 0 if the load does not measure it
}

// compare measures a load with each broker that can run it.
func compare(ctx context.Context, o options, l load, results *benchmark.Results) error {
	brokers := results.Targets
	if l.alone {
		brokers = brokers[:1]
	}
	return benchmark.Rounds(ctx, l.name, o.Rounds, brokers, func(s *benchmark.Scope, broker *servers.Target, _ int) {
		t := &turn{Scope: s, options: o, load: l}
		t.start(broker)
		m := l.run(t)
		results.Add(broker, l.title, "", l.unit, m.figure)
		if m.processor > 0 {
			results.Add(broker, l.title, "processor time for each", benchmark.Microseconds, m.processor)
		}
		if m.peakBytes > 0 {
			results.Add(broker, l.title, "peak of resident memory", benchmark.Mebibytes, float64(m.peakBytes))
		}
	})
}
