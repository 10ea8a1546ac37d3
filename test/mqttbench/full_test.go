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
	bounds := map[string]struct {
		least, most float64
		peakMiB     int64
	}{
		"memory-2k":        {1, 22 << 10, defaultLimitMiB},
		"full-clean":       {10_000, mostDevices - 1, defaultLimitMiB},
		"full-persistent":  {4400, mostDevices - 1, defaultLimitMiB},
		"full-stalled":     {10_000, mostDevices - 1, defaultLimitMiB},
		"full-tls":         {withTLS, mostDevices - 1, peakWithTLSMiB},
		"full-tls-slow":    {slowDevices, slowDevices, slowPeakMiB},
		"full-tls-stalled": {withTLS, mostDevices - 1, peakWithTLSMiB},
	}
	for _, l := range loads {
		want, isBounded := bounds[l.name]
		if !isBounded {
			continue
		}
		t.Run(l.name, func(t *testing.T) {
			var m measurement
			err := benchmark.Run(t.Context(), func(s *benchmark.Scope) {
				must.Do(allowFiles(l.sessions))
				turn := &turn{Scope: s, options: o, load: l}
				turn.start(benchmark.Holdfast)
				m = l.run(turn)
			})
			t.Logf("%s: %.0f, with a peak of %d MiB", l.title, m.figure, m.peakBytes>>20)
			if err != nil || m.figure < want.least || m.figure > want.most || m.peakBytes > want.peakMiB<<20 {
				t.Errorf("want from %.0f to %.0f, within %d MiB: %v", want.least, want.most, want.peakMiB, err)
			}
		})
	}
}
