// Powerbench counts the acknowledged messages that one server has lost after a power failure.
//
//	go run ./test/powerbench [-cuts N] [-seed N] [-only PATTERN] [-mosquitto PROGRAM] [-binary FILE]
//
// Each cut begins with an empty stream or session that is safely on the disk. Four publishers then send small messages to a
// server on a testdisk.Disk, until a random number of them is acknowledged. The server starts again with the files that a power
// failure may leave at that moment. It needs root and /dev/fuse.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

type options struct {
	benchmark.Options
	cuts      int
	messages  int // the most that precede a cut
	seed      uint64
	mosquitto string
	only      *regexp.Regexp // matches the titles
}

func main() { benchmark.Main(parse, run) }

func parse(args []string) (options, error) {
	o, flags := options{messages: 1000, only: regexp.MustCompile("")}, flag.NewFlagSet("powerbench", flag.ContinueOnError)
	flags.IntVar(&o.cuts, "cuts", 20, "how often the power of each server fails")
	flags.Uint64Var(&o.seed, "seed", 1, "chooses the moments, and the unsynced writes that survive")
	flags.StringVar(&o.mosquitto, "mosquitto", "mosquitto", "the program of Mosquitto")
	flags.TextVar(o.only, "only", o.only, "a regular expression for the names of the servers")
	err := o.Parse(flags, args)
	if err == nil && o.cuts < 1 {
		err = errors.New("-cuts must be above 0")
	}
	return o, err
}

// contender is a server with its settings, and the protocol of its clients.
type contender struct {
	title    string
	target   *servers.Target
	settings string
	isMQTT   bool
}

func contenders() (all []contender) {
	for _, target := range servers.Targets {
		all = append(all, contender{title: target.Title, target: target})
	}
	return append(all,
		contender{title: "Holdfast, MQTT", target: benchmark.Holdfast, isMQTT: true},
		contender{title: "Mosquitto, saving after each change", target: benchmark.Mosquitto, settings: benchmark.SavesEachChange, isMQTT: true},
		contender{title: "Mosquitto, `persistence true`", target: benchmark.Mosquitto, isMQTT: true},
	)
}

func run(s *benchmark.Scope, o options, out io.Writer) {
	programs := o.Build(s, servers.Targets...)
	programs[benchmark.Mosquitto.Source] = o.mosquitto
	fmt.Fprint(out, benchmark.Header("server", "acknowledged", "lost", "cuts with a loss", "failed starts"))
	for _, c := range contenders() {
		if !o.only.MatchString(c.title) {
			continue
		}
		t := &trial{contender: c, program: programs[c.target.Source]}
		if err := benchmark.Run(s.Ctx, func(s *benchmark.Scope) { t.measure(s, o) }); err != nil {
			must.Fail("%s: %w", c.title, err)
		}
		fmt.Fprintf(out, "| %s | %d | %d | %d of %d | %d |\n", c.title, t.acknowledged, t.lost, t.lossy, o.cuts, t.failedStarts)
	}
}
