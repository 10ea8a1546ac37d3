package main

import (
	"errors"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers"
)

// TestAnOrderedStopThatFailsIsADeath: who is asked to stop may still end badly.
func TestAnOrderedStopThatFailsIsADeath(t *testing.T) {
	for _, c := range []struct {
		end    string
		deaths int
	}{{"exit 0", 0}, {"echo panic; exit 2", 1}} {
		cluster := &cluster{target: servers.Targets[0], programs: []string{"/bin/sh"}}
		n := &node{Member: &servers.Member{Name: "n1", Folder: t.TempDir()}, cluster: cluster, place: servers.Here(),
			args: []string{"-c", "trap '" + c.end + "' TERM; echo ready; while :; do sleep 0.01; done"}}
		if err := n.start(); err != nil {
			t.Fatal(err)
		}
		defer n.kill()
		err := servers.Await(t.Context(), wholeTime, 10*time.Millisecond, func() error {
			if !strings.Contains(n.LastLines(1), "ready") {
				return errors.New("it is not ready")
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.stop(); err != nil {
			t.Fatal(err)
		}
		if deaths := cluster.deaths.all(); len(deaths) != c.deaths || c.deaths > 0 && !strings.Contains(deaths[0], "panic") {
			t.Errorf("%s: these deaths are noted: %q", c.end, deaths)
		}
	}
}
