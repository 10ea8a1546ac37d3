package benchmark

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"holdfast/test/internal/benchmark/must"
	"holdfast/test/servers"
)

func TestTableShowsMediansAndRatios(t *testing.T) {
	r := NewResults(servers.Targets...)
	for i, target := range servers.Targets {
		for _, v := range []float64{3000, 1000, 2000} {
			r.Add(target, "publish async, 128 B", "", PerSecond, v/float64(i+1))
		}
		r.Add(target, "leader killed", "slowest publish", Seconds, float64(i))
		r.Add(target, "leader killed", "slowest publish", Seconds, float64(i)+0.5)
	}
	r.Add(servers.Targets[0], "consume", "", PerSecond, 10)
	want := "| | Holdfast | JetStream, `sync_interval: always` | JetStream, default sync | × always | × default |\n" +
		"| --- | ---: | ---: | ---: | ---: | ---: |\n" +
		"| publish async, 128 B | 2000/s | 1000/s | 667/s | 2.00× | 3.00× |\n" +
		"| leader killed: slowest publish | 0.25 s | 1.25 s | 2.25 s | 5.00× | 9.00× |\n" +
		"| consume | 10/s | – | – | – | – |\n"
	if got := r.Table(r.Figures); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestQuantilesAreNearestRanks(t *testing.T) {
	var values []float64
	for v := 2000; v > 0; v-- {
		values = append(values, float64(v))
	}
	got := []float64{Quantile(values, 990), Quantile(values, 999), Quantile([]float64{2, 1}, 999)}
	if want := []float64{1980, 1998, 2}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAFailureInTheBackgroundEndsOnlyItsTurn(t *testing.T) {
	var events []string
	err := Rounds(t.Context(), "test", 2, servers.Targets[:2], func(s *Scope, target *servers.Target, round int) {
		s.Cleanup(func() { events = append(events, target.Name) })
		if target == Holdfast && round == 0 {
			s.Background(func(context.Context) { must.Do(io.EOF) })
			s.Sleep(servers.Timeout)
		}
		events = append(events, "measured")
	})
	if !errors.Is(err, io.EOF) || errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "round 1 of 2: Holdfast: benchmark_test.go:") {
		t.Errorf("the error is %v", err)
	}
	if got := strings.Join(events, " "); got != "holdfast measured always measured holdfast measured always" {
		t.Errorf("the events are: %s", got)
	}
}

func TestDeadNodesAreNamed(t *testing.T) {
	c := &Cluster{Target: Holdfast, Size: 3}
	err := Run(t.Context(), func(s *Scope) {
		c.Create(s, t.TempDir())
		c.StartAs("/bin/sh", "-c", "exec sleep 600")
		if used := UsedBy(c.Nodes...); used.Written < 0 {
			t.Error(used)
		}
		c.Nodes[0].Process.Kill()
		must.Do(c.Dead())
	})
	if err == nil || !strings.Contains(err.Error(), "n1 ended: signal: killed") {
		t.Fatalf("got %v", err)
	}
}
