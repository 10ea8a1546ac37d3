// Package benchmark is the harness of the programs test/bench, test/mqttbench, test/powerbench, test/stanbench and test/uplinkbench.
//
// [Main] runs a program, and [Options] reads its flags and builds its servers. [Rounds] lets the systems take turns. A turn starts a
// [Cluster], reads a [Meter], and adds its figures to [Results], which prints their medians.
//
// A measurement is written like a test. It runs in a [Scope], which owns its directories, processes and goroutines. It ends at its
// first error through package must. A function of this package that returns no error fails in that way.
package benchmark

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

// Holdfast is the system that every benchmark measures.
var Holdfast = servers.Named("holdfast")

// Main reads the command line with parse, and calls run, which prints its tables. An interrupt ends the scope, so the
// program leaves no process and no store behind.
func Main[O any](parse func(args []string) (O, error), run func(*Scope, O, io.Writer)) {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer cancel()
	o, err := parse(os.Args[1:])
	if err == nil {
		err = Run(ctx, func(s *Scope) { run(s, o, os.Stdout) })
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(1)
	}
}

// Options are the settings that the programs share.
type Options struct {
	Dir      string // for the binaries and the stores; "": the temporary directory
	Binary   string // of Holdfast; "": build it
	Profiles string // the directory for processor profiles; "": take none
	Rounds   int
	Length   time.Duration // of a timed load
	// Optimized builds Holdfast with the processor profile that `make dist` uses.
	Optimized bool
}

// Parse adds the shared flags to those of a program, and reads the command line. The present options are the defaults.
// A program gets -dir, -rounds, and -seconds with -profiles only if it gives Dir, Rounds and Length a default.
func (o *Options) Parse(flags *flag.FlagSet, args []string) (err error) {
	hasRounds, isTimed, seconds := o.Rounds > 0, o.Length > 0, o.Length.Seconds()
	flags.StringVar(&o.Binary, "binary", "", "a Holdfast binary to measure instead of this source")
	if o.Dir != "" {
		flags.StringVar(&o.Dir, "dir", o.Dir, "a directory on the disk to measure")
	}
	if hasRounds {
		flags.IntVar(&o.Rounds, "rounds", o.Rounds, "how often each system takes its turn")
	}
	if isTimed {
		flags.Float64Var(&seconds, "seconds", seconds, "the length of a timed load")
		flags.StringVar(&o.Profiles, "profiles", "", "a directory for Holdfast's processor profiles, which are named after their loads")
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	o.Length = time.Duration(seconds * float64(time.Second))
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("%q is not a flag; see -help", flags.Arg(0))
	case hasRounds && o.Rounds <= 0, isTimed && o.Length <= 0:
		return errors.New("-rounds and -seconds must be above 0")
	case o.Binary != "":
		o.Binary, err = filepath.Abs(o.Binary) // a node runs in a directory of its own
	}
	return err
}

// Build returns the programs of the targets by their sources. A source that is an absolute path is the program itself.
func (o *Options) Build(s *Scope, targets ...*servers.Target) map[string]string {
	dir, programs := s.TempDir(o.Dir), map[string]string{Holdfast.Source: o.Binary}
	for i, t := range targets {
		if filepath.IsAbs(t.Source) {
			programs[t.Source] = t.Source
		}
		if programs[t.Source] != "" {
			continue
		}
		var flags []string
		if o.Optimized && t.Source == Holdfast.Source {
			flags = []string{"-pgo=" + filepath.Join(servers.ModuleRoot(), "packaging", "cpu.pprof")}
		}
		programs[t.Source] = filepath.Join(dir, fmt.Sprint("program", i))
		must.Do(servers.Build(s.Ctx, "", programs[t.Source], t.Source, flags...))
	}
	return programs
}

// Profile begins a processor profile of a node of Holdfast for the length of a load, if -profiles asks for that.
// The result waits until the profile is saved.
func (o *Options) Profile(s *Scope, n *servers.Node, name string) (wait func()) {
	if o.Profiles == "" {
		return func() {}
	}
	return s.Background(func(context.Context) {
		url := n.MonitorURL(fmt.Sprintf("/debug/pprof/profile?seconds=%d", max(1, int(o.Length.Seconds()))))
		code, body, err := servers.Fetch(url, o.Length+servers.Timeout)
		must.Do(err)
		if code != http.StatusOK {
			must.Fail("the profile of %s has the status %d: %s", n.Name, code, body)
		}
		must.Do(os.WriteFile(filepath.Join(o.Profiles, name+".pprof"), body, 0o644))
	})
}

// Rounds lets the targets take turns (A B C A B C …), so that a change of the machine's speed affects them all. Each turn has a
// scope of its own, and the first round is 0. A turn that fails costs only its remaining figures.
func Rounds(ctx context.Context, title string, rounds int, targets []*servers.Target, turn func(s *Scope, t *servers.Target, round int)) (failures error) {
	for round := range rounds {
		for _, t := range targets {
			if ctx.Err() != nil {
				return errors.Join(failures, ctx.Err())
			}
			name := fmt.Sprintf("%s, round %d of %d: %s", title, round+1, rounds, t.Title)
			fmt.Fprintln(os.Stderr, name)
			if err := Run(ctx, func(s *Scope) { turn(s, t, round) }); err != nil {
				fmt.Fprintln(os.Stderr, "  failed:", err)
				failures = errors.Join(failures, fmt.Errorf("%s: %w", name, err))
			}
		}
	}
	return failures
}
