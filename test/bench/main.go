package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holdfast/test/servers"
)

// options are the command line.
type options struct {
	length   time.Duration // of each load
	rounds   int
	fill     int     // the store holds this many times the loads' data before they start
	disks    []disks // each gets a table
	secret   string  // of Holdfast's cluster; "": none
	binary   string  // of Holdfast; "": build it
	profiles string  // the directory for processor profiles; "": take none
	targets  []*servers.Target
	loads    []string
	history  []int64       // the sizes of the section "history", in bytes; each gets a table
	archive  []int64       // the same for the section "archive"
	changes  int           // the messages that this section calls a day
	settle   time.Duration // that both sections wait for background work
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

func main() {
	o, err := parse(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err == nil {
		ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		defer cancel()
		err = run(ctx, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// parse reads the command line.
func parse(args []string) (*options, error) {
	o := &options{}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	seconds := flags.Float64("seconds", 2, "how long each load takes")
	only := flags.String("only", "", "comma-separated names of systems ("+strings.Join(servers.Names(), ", ")+", "+limit.Name+", and only if named "+keyed.Name+" and "+archived.Name+
		") and of loads ("+strings.Join(loadNames(), ", ")+", "+singleName+", "+historyName+", and only if named "+archiveName+"); all systems or all loads if none is named")
	flags.IntVar(&o.rounds, "rounds", 5, "how often each system takes its turn")
	flags.IntVar(&o.fill, "fill", 0, "fill the store first with this many times the data of the asynchronous loads")
	dirs := flags.String("dir", os.TempDir()+",/dev/shm,/dev/shm+10ms",
		"comma-separated directories for the stores; each gets a table, and +DURATION delays each sync")
	encrypted := flags.Bool("encrypted", true, "Holdfast's nodes have a cluster secret and talk by TLS")
	flags.StringVar(&o.binary, "binary", "", "the absolute path of a Holdfast binary to measure instead of this source")
	against := flags.String("against", "", "comma-separated absolute paths of other Holdfast binaries, which get a column each")
	flags.StringVar(&o.profiles, "profiles", "", "a directory for processor profiles of Holdfast's nodes, named LOAD-ROLE.pprof")
	sizes := flags.String("history", "1024,10240", "comma-separated `MiB` of messages for the sections "+historyName+" and "+archiveName+"; each gets a table")
	flags.IntVar(&o.changes, "changes", 86_400, "the messages of a day in the section "+archiveName+", which publishes 100 a second")
	flags.DurationVar(&o.settle, "settle", 70*time.Second, "how long these sections wait for packing after a burst")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	o.length = time.Duration(*seconds * float64(time.Second))
	for _, dir := range list(*dirs) {
		o.disks = append(o.disks, parseDisks(dir))
	}
	if flags.NArg() > 0 || o.length <= 0 || o.rounds <= 0 || o.fill < 0 || o.changes < 24 || len(o.disks) == 0 {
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
	for _, name := range list(*only) {
		if slices.Contains(loadNames(), name) || isSection(name) {
			o.loads = append(o.loads, name)
		} else if name == singleName {
			for _, l := range singleLoads {
				o.loads = append(o.loads, l.name)
			}
		} else if name == keyed.Name {
			o.targets = append(o.targets, keyed)
		} else if name == archived.Name {
			o.targets = append(o.targets, archived)
		} else if i := slices.IndexFunc(all, func(t *servers.Target) bool { return t.Name == name }); i >= 0 {
			o.targets = append(o.targets, all[i])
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
		o.targets = append(o.targets, &servers.Target{Name: name, Title: name, Source: path, Configure: servers.Targets[0].Configure})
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

// run measures everything and prints the tables. It leaves no process and no store behind.
func run(ctx context.Context, o *options) (err error) {
	binaries, err := os.MkdirTemp("", "holdfast-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(binaries)) }()
	holdfast := servers.Targets[0]
	isOurs := func(t *servers.Target) bool { return t.Source == holdfast.Source }
	hasLoads := slices.ContainsFunc(o.loads, func(name string) bool { return !isSection(name) })
	programs, err := servers.BuildAll(ctx, binaries, slices.DeleteFunc(slices.Clone(o.targets), func(t *servers.Target) bool {
		return isOurs(t) || filepath.IsAbs(t.Source) || (!hasLoads && o.history == nil)
	}))
	if err != nil {
		return err
	}
	programs[holdfast.Source] = cmp.Or(o.binary, filepath.Join(binaries, "holdfast"))
	if o.binary == "" && (o.archive != nil || slices.ContainsFunc(o.targets, isOurs)) {
		if err := buildAsReleased(ctx, programs[holdfast.Source]); err != nil {
			return err
		}
	}
	for _, d := range o.disks {
		if hasLoads {
			err = errors.Join(err, runIn(ctx, o, d, false, programs), runIn(ctx, o, d, true, programs))
		}
	}
	for _, size := range o.history {
		err = errors.Join(err, runHistory(ctx, o, size, programs))
	}
	for _, size := range o.archive {
		err = errors.Join(err, runArchive(ctx, o, size, programs[holdfast.Source]))
	}
	return err
}

// buildAsReleased builds Holdfast with the profile that `make dist` uses.
func buildAsReleased(ctx context.Context, program string) error {
	module, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return fmt.Errorf("find the module: %w", err)
	}
	return servers.Build(ctx, strings.TrimSpace(string(module)), program, servers.Targets[0].Source, "-pgo=packaging/cpu.pprof")
}

// runIn prints the table for one directory, with three nodes or a single one. A turn that fails costs only its remaining figures.
func runIn(ctx context.Context, o *options, d disks, single bool, programs map[string]string) (failures error) {
	results := newResults(o.targets)
	for round := range o.rounds {
		for _, t := range o.targets {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			turn := &turn{options: o, target: t, program: cmp.Or(programs[t.Source], t.Source), disks: d, single: single, round: round, results: results}
			if len(turn.chosenLoads()) == 0 {
				continue
			}
			fmt.Fprintf(os.Stderr, "%s, round %d of %d: %s\n", d, round+1, o.rounds, t.Title)
			if err := turn.run(ctx); err != nil {
				fmt.Fprintln(os.Stderr, "  failed:", err)
				failures = errors.Join(failures, fmt.Errorf("%s on %s, round %d: %w", t.Name, d, round+1, err))
			}
		}
	}
	if len(results.figures) == 0 {
		return failures
	}
	fmt.Print(results.table())
	if first := o.targets[0]; len(o.targets) > 1 {
		fmt.Printf("\n× says how many times better %s is: above 1 better, below 1 worse.\n", first.Title)
	}
	fmt.Printf("\nMedians of %d rounds, %v for each load, -fill %d. %s.\n\n", o.rounds, o.length, o.fill, machine(d, single))
	return failures
}
