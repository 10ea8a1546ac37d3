package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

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
	if o, err := parse([]string{"-seconds", "0.5", "-rounds", "2", "-dir", "/c++,/y+10ms"}); err != nil || o.length != 500*time.Millisecond || o.rounds != 2 ||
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

func TestTableShowsMediansAndRatios(t *testing.T) {
	r := newResults(servers.Targets)
	for i, target := range servers.Targets {
		for _, v := range []float64{3000, 1000, 2000} {
			r.add(target, figure{"publish async, 128 B", "", perSecond}, v/float64(i+1))
		}
		r.add(target, figure{"leader killed", "slowest publish", seconds}, float64(i))
		r.add(target, figure{"leader killed", "slowest publish", seconds}, float64(i)+0.5)
	}
	r.add(servers.Targets[0], figure{"consume", "", perSecond}, 10)
	want := "| | Holdfast | JetStream, `sync_interval: always` | JetStream, default sync | × always | × default |\n" +
		"| --- | ---: | ---: | ---: | ---: | ---: |\n" +
		"| publish async, 128 B | 2000/s | 1000/s | 667/s | 2.00× | 3.00× |\n" +
		"| leader killed: slowest publish | 0.25 s | 1.25 s | 2.25 s | 5.00× | 9.00× |\n" +
		"| consume | 10/s | – | – | – | – |\n"
	if got := r.table(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestReadersAndTheSteadyLoadHaveTablesOfTheirOwn(t *testing.T) {
	r := newResults(servers.Targets[:1])
	for _, l := range loads {
		if slices.Contains([]string{"list", "sync1", "steady", "replay"}, l.name) {
			r.add(servers.Targets[0], figure{l.title, "", perSecond}, 1)
		}
	}
	const head = "| | Holdfast |\n| --- | ---: |\n"
	want := head + "| one synchronous publisher | 1/s |\n" +
		"\nReaders:\n\n" + head + "| list a bucket's 30 keys | 1/s |\n| replay with an ordered consumer | 1/s |\n" +
		"\nSteady load:\n\n" + head + "| 2,000 messages a second into a full stream | 1/s |\n"
	if got := r.table(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestQuantilesAreNearestRanks(t *testing.T) {
	var values []float64
	for v := 2000; v > 0; v-- {
		values = append(values, float64(v))
	}
	got := []float64{quantile(values, 990), quantile(values, 999), quantile([]float64{2, 1}, 999)}
	if want := []float64{1980, 1998, 2}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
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
	programs, err := servers.BuildAll(t.Context(), dir, o.targets)
	if err != nil {
		t.Fatal(err)
	}
	turn := &turn{options: o, target: target, program: programs[target.Source], disks: disks{dir: dir}, results: newResults(o.targets)}
	if err := turn.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := 6 // three rates and three latencies
	if turn.countsWrites() {
		want += 2
	}
	if len(turn.results.figures) != want {
		t.Errorf("want %d figures, got\n%s", want, turn.results.table())
	}
	for f, values := range turn.results.values {
		mayBeZero := f.unit == kibibytes // a listing need not write
		if values[target][0] <= 0 && !mayBeZero {
			t.Errorf("%s is %v", f.title(), values[target])
		}
	}

	t.Run("a single node gives a rate for each load", func(t *testing.T) {
		alone := *o
		alone.loads, alone.length = loadNames(), 100*time.Millisecond
		single := *turn
		single.options, single.single, single.results = &alone, true, newResults(o.targets)
		if err := single.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, l := range slices.Concat(jobLoads[1:], singleLoads) { // wear10 has no rate
			rates := single.results.values[figure{l.title, "", perSecond}][target]
			if len(rates) != 1 || rates[0] <= 0 || len(single.cluster.nodes) != 1 {
				t.Errorf("%s on %d nodes: %v", l.name, len(single.cluster.nodes), rates)
			}
		}
	})

	t.Run("the section archive restores every message", func(t *testing.T) {
		o.disks, o.changes, o.settle = []disks{{dir: dir}}, 24, 0
		if err := runArchive(t.Context(), o, 1<<20, turn.program); err != nil {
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
	if err := (&turn{single: true}).createStream(ctx, js, streamConfig("first")); err != nil {
		t.Errorf("no stream is created, but %v", err)
	}
}

// TestNothingOfATurnIsLeft: also when a turn fails, its processes and files are gone
// afterwards.
func TestNothingOfATurnIsLeft(t *testing.T) {
	dir := t.TempDir()
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	turn := &turn{options: &options{}, target: silent, program: "/bin/sh", disks: disks{dir: dir}}
	if err := turn.run(ctx); err == nil {
		t.Error("a stream is created where nobody listens")
	}
	for _, n := range turn.cluster.nodes {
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

// TestDeadNodesAreNamed: a process that ends although nobody asked it to is told of.
func TestDeadNodesAreNamed(t *testing.T) {
	c, err := newCluster(silent, "/bin/sh", t.TempDir(), "", replicas)
	if err != nil {
		t.Fatal(err)
	}
	defer c.stop()
	for _, n := range c.nodes {
		if err := n.Start(); err != nil {
			t.Fatal(err)
		}
	}
	if used, err := c.usage(); err != nil || used.written < 0 {
		t.Fatal(used, err)
	}
	c.nodes[0].Process.Kill()
	if err := c.dead(); err == nil || !strings.Contains(err.Error(), "n1 ended: signal: killed") {
		t.Fatalf("got %v", err)
	}
}
