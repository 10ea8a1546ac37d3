package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// options are the command line.
type options struct {
	benchmark.Options
	fill    int     // the store holds this many times the loads' data before they start
	disks   []disks // each gets a table
	secret  string  // of Holdfast's cluster; "": none
	targets []*servers.Target
	loads   []string
	history []int64       // the sizes of the section "history", in bytes; each gets a table
	archive []int64       // the same for the section "archive"
	changes int           // the messages that this section calls a day
	settle  time.Duration // that both sections wait for background work

	programs map[string]string // by the source of their target
}

// disks are where the nodes have their stores.
type disks struct {
	dir      string
	syncTime time.Duration // added to each sync; see package slowdisk
}

// parseDisks reads DIRECTORY or DIRECTORY+DURATION.
func parseDisks(text string) disks {
	if at := strings.LastIndexByte(text, '+'); at > 0 {
		if syncTime, err := time.ParseDuration(text[at+1:]); err == nil && syncTime > 0 {
			return disks{text[:at], syncTime}
		}
	}
	return disks{dir: text}
}

func (d disks) String() string {
	if d.syncTime == 0 {
		return fileSystem(d.dir)
	}
	return fmt.Sprintf("%s with syncs of %v", fileSystem(d.dir), d.syncTime)
}

func main() { benchmark.Main(parse, run) }

// parse reads the command line.
func parse(args []string) (*options, error) {
	o := &options{Options: benchmark.Options{Rounds: 5, Length: 2 * time.Second, Optimized: true}}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	only := flags.String("only", "", "comma-separated names of systems ("+strings.Join(servers.Names(), ", ")+", "+limit.Name+", and only if named "+keyed.Name+", "+archived.Name+" and "+recording.Name+
		") and of loads ("+strings.Join(loadNames(), ", ")+", "+singleName+", "+historyName+", and only if named "+archiveName+"); all systems or all loads if none is named")
	flags.IntVar(&o.fill, "fill", 0, "fill the store first with this many times the data of the asynchronous loads")
	dirs := flags.String("dir", os.TempDir()+",/dev/shm,/dev/shm+10ms",
		"comma-separated directories for the stores; each gets a table, and +DURATION delays each sync")
	encrypted := flags.Bool("encrypted", true, "Holdfast's nodes have a cluster secret and talk by TLS")
	against := flags.String("against", "", "comma-separated absolute paths of other Holdfast binaries, which get a column each")
	sizes := flags.String("history", "1024,10240", "comma-separated `MiB` of messages for the sections "+historyName+" and "+archiveName+"; each gets a table")
	flags.IntVar(&o.changes, "changes", 86_400, "the messages of a day in the section "+archiveName+", which publishes 100 a second")
	flags.DurationVar(&o.settle, "settle", 70*time.Second, "how long these sections wait for packing after a burst")
	if err := o.Parse(flags, args); err != nil {
		return nil, err
	}
	for _, dir := range list(*dirs) {
		o.disks = append(o.disks, parseDisks(dir))
	}
	if o.fill < 0 || o.changes < 24 || len(o.disks) == 0 {
		return nil, errors.New("bad arguments; see -help")
	}
	for _, size := range list(*sizes) {
		mib, err := strconv.ParseInt(size, 10, 32)
		if err != nil || mib <= 0 {
			return nil, fmt.Errorf("-history: %q is not a number of MiB", size)
		}
		o.history = append(o.history, mib<<20)
	}
	if *encrypted {
		o.secret = rand.Text() + rand.Text()
	}
	all := append(slices.Clone(servers.Targets), limit)
	known := slices.Concat(all, variants)
	for _, name := range list(*only) {
		if slices.Contains(loadNames(), name) || isSection(name) {
			o.loads = append(o.loads, name)
		} else if name == singleName {
			for _, l := range singleLoads {
				o.loads = append(o.loads, l.name)
			}
		} else if i := slices.IndexFunc(known, func(t *servers.Target) bool { return t.Name == name }); i >= 0 {
			o.targets = append(o.targets, known[i])
		} else {
			return nil, fmt.Errorf("-only: no system or load %q; see -help", name)
		}
	}
	if len(o.targets) == 0 {
		o.targets = all
	}
	for _, path := range list(*against) {
		if !filepath.IsAbs(path) {
			return nil, fmt.Errorf("-against: %s is not an absolute path", path)
		}
		name := filepath.Base(path)
		o.targets = append(o.targets, &servers.Target{Name: name, Title: name, Source: path, Configure: benchmark.Holdfast.Configure})
	}
	if slices.Contains(o.loads, archiveName) {
		o.archive = o.history
	}
	if len(o.loads) == 0 {
		o.loads = loadNames()
	} else if !slices.Contains(o.loads, historyName) {
		o.history = nil
	}
	return o, nil
}

func isSection(name string) bool { return name == historyName || name == archiveName }

func list(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

// run measures everything and prints the tables. It goes on after a failure.
func run(s *benchmark.Scope, o *options, out io.Writer) {
	hasLoads := slices.ContainsFunc(o.loads, func(name string) bool { return !isSection(name) })
	var needed []*servers.Target
	if hasLoads || o.history != nil {
		needed = slices.Clone(o.targets)
	}
	if o.archive != nil {
		needed = append(needed, benchmark.Holdfast)
	}
	o.programs = o.Build(s, needed...)
	var err error
	for _, d := range o.disks {
		err = errors.Join(err, runIn(s.Ctx, o, d, false, out), runIn(s.Ctx, o, d, true, out))
	}
	for _, size := range o.history {
		must.Do(s.Ctx.Err())
		err = errors.Join(err, runHistory(s.Ctx, o, size, out))
	}
	for _, size := range o.archive {
		must.Do(s.Ctx.Err())
		err = errors.Join(err, runArchive(s.Ctx, o, size, out))
	}
	must.Do(err)
}

// runIn prints the tables for one directory, with three nodes or a single one.
func runIn(ctx context.Context, o *options, d disks, single bool, out io.Writer) error {
	results := benchmark.NewResults(o.targets...)
	newTurn := func(target *servers.Target, round int) *turn {
		return &turn{options: o, target: target, disks: d, single: single, round: round, results: results}
	}
	withLoads := slices.DeleteFunc(slices.Clone(o.targets), func(t *servers.Target) bool { return len(newTurn(t, 0).chosenLoads()) == 0 })
	err := benchmark.Rounds(ctx, d.String(), o.Rounds, withLoads, func(s *benchmark.Scope, target *servers.Target, round int) {
		if t := newTurn(target, round); len(t.chosenLoads()) > 0 {
			t.run(s, t.chosenLoads())
		}
	})
	if len(results.Figures) > 0 {
		fmt.Fprintf(out, "%s%s\nMedians of %d rounds, %v for each load, -fill %d. %s.\n\n", tables(results), results.Legend(), o.Rounds, o.Length, o.fill, machine(d, single))
	}
	return err
}
