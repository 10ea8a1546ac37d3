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
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"holdfast/test/servers"
)

const defaultRAMDir = "/dev/shm"

type options struct {
	only     []string
	length   time.Duration
	rounds   int
	dir      string
	binary   string
	profiles string
	// scale divides the numbers of sessions and retained messages, for a test.
	scale int

	bystander      bool
	restartBinary  string
	setups, ramDir string
}

func (o options) selects(name string) bool {
	return slices.ContainsFunc(o.only, func(word string) bool { return strings.HasPrefix(name, word) })
}

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	var o options
	flag.IntVar(&o.scale, "scale", 1, "a divisor for the numbers of sessions and messages")
	only := flag.String("only", "", "the loads whose names begin with one of these words")
	seconds := flag.Float64("seconds", 3, "the length of a timed load")
	flag.IntVar(&o.rounds, "rounds", 3, "how often each server takes its turn")
	flag.StringVar(&o.dir, "dir", os.TempDir(), "a directory on the disk to measure")
	flag.StringVar(&o.binary, "binary", "", "the Holdfast to measure, instead of a new build")
	flag.StringVar(&o.profiles, "profiles", "", "a directory for Holdfast's processor profiles")
	flag.BoolVar(&o.bystander, "bystander", false, "measure a bystander beside fleets, instead of the comparison")
	flag.StringVar(&o.restartBinary, "restart-binary", "", "with -bystander, another Holdfast for the start after the kill")
	flag.StringVar(&o.setups, "setups", "disk1,disk3,ram1,ram3", "with -bystander, the kinds of store and the numbers of nodes")
	flag.StringVar(&o.ramDir, "ram-dir", defaultRAMDir, "with -bystander, a directory on a RAM disk")
	flag.Parse()
	o.only = strings.Split(*only, ",")
	o.length = time.Duration(*seconds * float64(time.Second))
	if err := run(ctx, o, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "mqttbench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	if o.rounds < 1 || o.scale < 1 || o.length <= 0 {
		return errors.New("-rounds, -scale and -seconds must be above 0")
	}
	o.dir, err = os.MkdirTemp(o.dir, "holdfast-mqttbench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(o.dir)
	if o.binary == "" {
		o.binary = filepath.Join(o.dir, "holdfast")
		profile := "-pgo=" + filepath.Join(servers.ModuleRoot(), "packaging", "cpu.pprof")
		if err := servers.Build(ctx, "", o.binary, servers.Targets[0].Source, profile); err != nil {
			return err
		}
	}
	if o.bystander {
		return runFleets(ctx, o, out)
	}
	fmt.Fprintln(out, "| load | Holdfast | Mosquitto | ratio | processor time for each, µs |\n| --- | ---: | ---: | ---: | ---: |")
	for _, l := range loads {
		if !o.selects(l.name) {
			continue
		}
		ours, theirs, err := compare(ctx, o, l)
		switch {
		case errors.Is(err, errTooFewFiles):
			fmt.Fprintf(out, "| %s | %v | | | |\n", l.title, errTooFewFiles)
		case err != nil:
			return fmt.Errorf("%s: %w", l.name, err)
		default:
			fmt.Fprintln(out, row(l, ours, theirs))
		}
	}
	return nil
}

// measurement is the outcome of one turn.
type measurement struct {
	figure float64 // in the unit of its load
	micros float64 // of processor time for each counted thing; 0 if the load counts none
}

// compare returns the medians of a load. Mosquitto's is zero if it cannot run the load.
func compare(ctx context.Context, o options, l load) (ours, theirs measurement, err error) {
	brokers := []struct {
		name  string
		start starter
	}{{"Holdfast", startHoldfast}, {"Mosquitto", startMosquitto}}
	if l.alone {
		brokers = brokers[:1]
	}
	var all [2][]measurement
	for range o.rounds {
		for i, broker := range brokers {
			m, err := takeTurn(ctx, o, l, broker.start)
			if err != nil {
				return ours, theirs, fmt.Errorf("%s: %w", broker.name, err)
			}
			all[i] = append(all[i], m)
		}
	}
	return median(all[0]), median(all[1]), nil
}

func median(all []measurement) (m measurement) {
	if len(all) == 0 {
		return m
	}
	var figures, micros []float64
	for _, one := range all {
		figures, micros = append(figures, one.figure), append(micros, one.micros)
	}
	slices.Sort(figures)
	slices.Sort(micros)
	return measurement{figure: figures[len(all)/2], micros: micros[len(all)/2]}
}

func row(l load, ours, theirs measurement) string {
	cells := []string{l.title, fmt.Sprintf(l.format, ours.figure), "", "", ""}
	if ours.micros > 0 {
		cells[4] = fmt.Sprintf("%.1f", ours.micros)
	}
	if theirs.figure > 0 {
		cells[2] = fmt.Sprintf(l.format, theirs.figure)
		cells[3] = fmt.Sprintf("%.2f", ours.figure/theirs.figure)
	}
	if theirs.micros > 0 {
		cells[4] += fmt.Sprintf(" against %.1f", theirs.micros)
	}
	return "| " + strings.Join(cells, " | ") + " |"
}
