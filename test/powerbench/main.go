// Powerbench counts the acknowledged messages that one server has lost after a power failure.
//
//	go run ./test/powerbench [-cuts N] [-seed N] [-only PATTERN] [-mosquitto PROGRAM]
//
// Each cut begins with an empty stream or session that is safely on the disk. Four publishers then send small messages to a
// server on a testdisk.Disk, until a random number of them is acknowledged. The server starts again with the files that a power
// failure may leave at that moment. It needs root and /dev/fuse.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"syscall"

	"holdfast/test/servers"
)

type options struct {
	cuts      int
	messages  int // the most that precede a cut
	seed      uint64
	mosquitto string
	only      *regexp.Regexp // matches the titles
}

func main() {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	o := options{messages: 1000, only: regexp.MustCompile("")}
	flag.IntVar(&o.cuts, "cuts", 20, "how often the power of each server fails")
	flag.Uint64Var(&o.seed, "seed", 1, "chooses the moments, and the unsynced writes that survive")
	flag.StringVar(&o.mosquitto, "mosquitto", "mosquitto", "the program of Mosquitto")
	flag.TextVar(o.only, "only", o.only, "a regular expression for the names of the servers")
	flag.Parse()
	err := run(ctx, o, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "powerbench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, out io.Writer) error {
	if o.cuts < 1 {
		return errors.New("-cuts must be above 0")
	}
	dir, err := os.MkdirTemp("", "holdfast-powerbench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	programs, err := servers.BuildAll(ctx, dir, servers.Targets)
	if err != nil {
		return err
	}
	fmt.Fprintln(out, "| server | acknowledged | lost | cuts with a loss | failed starts |\n| --- | ---: | ---: | ---: | ---: |")
	for _, c := range contenders(programs, o.mosquitto) {
		if !o.only.MatchString(c.title) {
			continue
		}
		sum, err := measure(&trial{contender: c, ctx: ctx, dir: dir}, o)
		if err != nil {
			return fmt.Errorf("%s: %w", c.title, err)
		}
		fmt.Fprintf(out, "| %s | %d | %d | %d of %d | %d |\n", c.title, sum.acknowledged, sum.lost, sum.lossy, o.cuts, sum.failedStarts)
	}
	return nil
}

// tally sums up the cuts of one server. A failed start counts as the loss of all its messages.
type tally struct{ acknowledged, lost, lossy, failedStarts int }

func measure(t *trial, o options) (sum tally, err error) {
	prepared, err := t.prepare()
	if err != nil {
		return sum, err
	}
	for cut := range o.cuts {
		random := rand.New(rand.NewPCG(o.seed, uint64(cut)))
		acknowledged, store, err := t.cutUnderLoad(prepared, 1+random.IntN(o.messages), random)
		if err != nil {
			return sum, err
		}
		found, err := t.readBack(store)
		if errors.Is(err, errEnded) {
			sum.failedStarts++
		} else if err != nil {
			return sum, err
		}
		lost := 0
		for _, payload := range acknowledged {
			if !found[payload] {
				lost++
			}
		}
		sum.acknowledged += len(acknowledged)
		sum.lost += lost
		sum.lossy += min(lost, 1)
	}
	return sum, nil
}
