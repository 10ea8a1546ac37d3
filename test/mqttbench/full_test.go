package main

import (
	"flag"
	"testing"
	"time"

	"holdfast/test/internal/benchmark"
	"holdfast/test/internal/benchmark/must"
)

var atFullSize = flag.Bool("memory", false, "run the fleets that fill a node with 512 MiB")

func TestFullFleetsFitIntoMemory(t *testing.T) {
	if !*atFullSize {
		t.Skip("run by make test-memory")
	}
	o := trialOptions(t)
	o.scale, o.Length = 1, 3*time.Second
	// With TLS, release 1.0 admitted 8,176 devices, and their packets come on top of a larger connection.
	const withTLS, peakWithTLSMiB = 8176, 576
	// The slow fleet's kernel buffers need the rest.
	const slowPeakMiB = 400
	// The timing of the collections decides whether Go starts the readers with stacks of 2 or of 4 KiB. So the memory of a
	// session differs by 2 KiB between two nodes, and its target is a median, as in the benchmark.
	const sessionRounds = 15
	bounds := map[string]struct {
		rounds      int
		least, most float64
		peakMiB     int64
	}{
		"memory-2k":         {sessionRounds, 1, 22 << 10, defaultLimitMiB},
		"full-clean":        {1, 10_000, mostDevices - 1, defaultLimitMiB},
		"full-persistent":   {1, 4400, mostDevices - 1, defaultLimitMiB},
		"full-stalled":      {1, 10_000, mostDevices - 1, defaultLimitMiB},
		"full-file":         {1, 12_000, mostFileDevices - 1, defaultLimitMiB},
		"full-file-stalled": {1, 12_000, mostFileDevices - 1, defaultLimitMiB},
		"full-tls":          {1, withTLS, mostDevices - 1, peakWithTLSMiB},
		"full-tls-slow":     {1, slowDevices, slowDevices, slowPeakMiB},
		"full-tls-stalled":  {1, withTLS, mostDevices - 1, peakWithTLSMiB},
	}
	for _, l := range loads {
		want, isBounded := bounds[l.name]
		if !isBounded {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			var figures []float64
			var peakBytes int64
			for range want.rounds {
				m := measureAlone(t, o, l)
				figures = append(figures, m.figure)
				peakBytes = max(peakBytes, m.peakBytes)
			}
			t.Logf("%s: %.0f, with a peak of %d MiB", l.title, figures, peakBytes>>20)
			if median := benchmark.Median(figures); median < want.least || median > want.most || peakBytes > want.peakMiB<<20 {
				t.Errorf("want a median from %.0f to %.0f, within %d MiB", want.least, want.most, want.peakMiB)
			}
		})
	}
}

// measureAlone runs a load on a new node.
func measureAlone(t *testing.T, o options, l load) (m measurement) {
	t.Helper()
	err := benchmark.Run(t.Context(), func(s *benchmark.Scope) {
		must.Do(allowFiles(l.sessions))
		turn := &turn{Scope: s, options: o, load: l}
		turn.start(benchmark.Holdfast)
		m = l.run(turn)
	})
	if err != nil {
		t.Fatal(err)
	}
	return m
}
