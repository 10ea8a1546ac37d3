package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/internal/benchmark"
	"holdfast/test/servers"
	"holdfast/test/servers/natsserver"
	"holdfast/test/slowdisk"
	"holdfast/test/tier"
)

func TestParseChoosesTargetsAndLoads(t *testing.T) {
	for _, c := range []struct{ args, targets, loads string }{
		{"", "holdfast always default limit", strings.Join(loadNames(), " ")},
		{"-only holdfast", "holdfast", strings.Join(loadNames(), " ")},
		{"-only consume,async128", "holdfast always default limit", "consume async128"},
		{"-only holdfast,start -against /x/old", "holdfast old", "start"},
		{"-only archived,holdfast,sync1", "archived holdfast", "sync1"},
		{"-only single", "holdfast always default limit", "single-sync1 single-sync32 single-async single-consume single-ordered single-kvput single-kvget single-async16k single-async128k"},
		{"-only default,start,holdfast", "default holdfast", "start"},
	} {
		o, err := parse(strings.Fields(c.args))
		if err != nil {
			t.Fatal(err)
		}
		var names []string
		for _, target := range o.targets {
			names = append(names, target.Name)
		}
		if got := strings.Join(names, " "); got != c.targets {
			t.Errorf("%q: targets %s", c.args, got)
		}
		if got := strings.Join(o.loads, " "); got != c.loads {
			t.Errorf("%q: loads %s", c.args, got)
		}
	}
	if o, err := parse([]string{"-seconds", "0.5", "-rounds", "2", "-dir", "/c++,/y+10ms"}); err != nil || o.Length != 500*time.Millisecond || o.Rounds != 2 ||
		!slices.Equal(o.disks, []disks{{"/c++", 0}, {"/y", 10 * time.Millisecond}}) || o.secret == "" {
		t.Errorf("got %+v, %v", o, err)
	}
}

func TestParseRefusesWhatItDoesNotKnow(t *testing.T) {
	old := os.Stderr
	defer func() { os.Stderr = old }()
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	os.Stderr = null
	for _, args := range []string{"-only kafka", "-seconds 0", "-rounds 0", "-fill -1", "-history 0", "-changes 1", "-history 1G", "-against old", "extra", "-nope"} {
		if _, err := parse(strings.Fields(args)); err == nil || errors.Is(err, flag.ErrHelp) || errors.Is(err, io.EOF) {
			t.Errorf("%s: %v", args, err)
		}
	}
}

func TestReadersAndTheSteadyLoadHaveTablesOfTheirOwn(t *testing.T) {
	r := benchmark.NewResults(benchmark.Holdfast)
	for _, l := range loads {
		if slices.Contains([]string{"list", "sync1", "steady", "replay"}, l.name) {
			r.Add(benchmark.Holdfast, l.title, "", benchmark.PerSecond, 1)
		}
	}
	const head = "| | Holdfast |\n| --- | ---: |\n"
	want := head + "| one synchronous publisher | 1/s |\n" +
		"\nReaders:\n\n" + head + "| list a bucket's 30 keys | 1/s |\n| replay with an ordered consumer | 1/s |\n" +
		"\nSteady load:\n\n" + head + "| 2,000 messages a second into a full stream | 1/s |\n"
	if got := tables(r); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func take(ctx context.Context, t *turn) error {
	return benchmark.Run(ctx, func(s *benchmark.Scope) { t.run(s, t.chosenLoads()) })
}

// TestReadersAndTheSteadyLoadGiveTheirFigures runs these loads briefly on three nodes of Holdfast.
// It leaves out get32m, which has the same code as get4k.
func TestReadersAndTheSteadyLoadGiveTheirFigures(t *testing.T) {
	tier.Long(t)
	o, err := parse(strings.Fields("-seconds 0.02 -only holdfast,list,steady,get4k,replay"))
	if err != nil {
		t.Fatal(err)
	}
	dir, target := t.TempDir(), o.targets[0]
	program := filepath.Join(dir, "program")
	o.programs = map[string]string{target.Source: program}
	if err := servers.Build(t.Context(), "", program, target.Source); err != nil {
		t.Fatal(err)
	}
	turn := &turn{options: o, target: target, disks: disks{dir: dir}, results: benchmark.NewResults(o.targets...)}
	if err := take(t.Context(), turn); err != nil {
		t.Fatal(err)
	}
	want := 6 // three rates and three latencies
	if turn.countsWrites() {
		want += 2
	}
	if len(turn.results.Figures) != want {
		t.Errorf("want %d figures, got\n%s", want, tables(turn.results))
	}
	for f, values := range turn.results.Values {
		mayBeZero := f.Unit == benchmark.Kibibytes // a listing need not write
		if values[target][0] <= 0 && !mayBeZero {
			t.Errorf("%s is %v", f, values[target])
		}
	}

	t.Run("a single node gives a rate for each load", func(t *testing.T) {
		alone := *o
		alone.loads, alone.Length = loadNames(), 100*time.Millisecond
		single := *turn
		single.options, single.single, single.results = &alone, true, benchmark.NewResults(o.targets...)
		if err := take(t.Context(), &single); err != nil {
			t.Fatal(err)
		}
		for _, l := range slices.Concat(jobLoads[1:], singleLoads) { // wear10 has no rate
			rates := single.results.Values[benchmark.Figure{Load: l.title, Unit: benchmark.PerSecond}][target]
			if len(rates) != 1 || rates[0] <= 0 || len(single.cluster.Nodes) != 1 {
				t.Errorf("%s on %d nodes: %v", l.name, len(single.cluster.Nodes), rates)
			}
		}
	})

	t.Run("the section archive restores every message", func(t *testing.T) {
		o.disks, o.changes, o.settle = []disks{{dir: dir}}, 24, 0
		if err := runArchive(t.Context(), o, 1<<20, t.Output()); err != nil {
			t.Error(err)
		}
	})
}

// TestRequestsWithoutAnAnswerAreRepeated: nats-server drops those that come before it
// knows a leader, and what is measured is not how long a client waits for that.
func TestRequestsWithoutAnAnswerAreRepeated(t *testing.T) {
	s := natsserver.Start(t, "")
	nc, err := nats.Connect(s.ClientURL())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	const dropped = 10
	asked := 0
	if _, err := nc.Subscribe("$JS.API.STREAM.CREATE.first", func(m *nats.Msg) {
		if asked++; asked > dropped {
			_ = m.Respond([]byte(`{"config":{"name":"first"}}`))
		}
	}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), dropped*time.Second/2)
	defer cancel()
	if err := createStream(ctx, js, streamConfig("first"), 1); err != nil {
		t.Errorf("no stream is created, but %v", err)
	}
}

// TestNothingOfATurnIsLeft: also when a turn fails, its processes and files are gone
// afterwards.
func TestNothingOfATurnIsLeft(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	turn := &turn{options: &options{programs: map[string]string{silent.Source: "/bin/sh"}}, target: silent, disks: disks{dir: dir}}
	if err := take(ctx, turn); err == nil {
		t.Error("a stream is created where nobody listens")
	}
	for _, n := range turn.cluster.Nodes {
		if n.Process == nil || n.Process.Running() {
			t.Errorf("%s was never started, or still runs", n.Name)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// TestSyncsOfASlowDiskWait checks only the lower bound, which a busy machine cannot break.
func TestSyncsOfASlowDiskWait(t *testing.T) {
	const syncTime = 100 * time.Millisecond
	slow, err := slowdisk.New(syncTime)
	if err != nil {
		t.Skip(err)
	}
	defer slow.Close()
	dir, began := t.TempDir(), time.Now()
	p, err := slow.Place.Start(dir, dir+"/log", "/bin/sh", "-c", "sync log && sync -d log")
	if err != nil {
		t.Fatal(err)
	}
	if !p.Wait(time.Minute) || !p.State().Success() || time.Since(began) < 2*syncTime {
		t.Errorf("two syncs ended with %v after %v", p.State(), time.Since(began))
	}
}

// silent are processes that do nothing.
var silent = &servers.Target{Name: "silent", Configure: func(*servers.Cluster, *servers.Member) ([]string, error) {
	return []string{"-c", "exec sleep 600"}, nil
}}
