package reach

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
)

// While a third member leads nobody is cut off, and nothing else tells of it.
func TestAMissingRouteIsToldWhoeverLeads(t *testing.T) {
	var log bytes.Buffer
	bus := &routedBus{}
	var ticks tick.Counter
	routes := NewRoutes(RoutesConfig{
		Peers: membertest.Peers(&membertest.Wire{}), Ticks: &ticks, Logger: slog.New(slog.NewTextHandler(&log, nil)), Bus: bus,
		Addresses: map[string]string{"n3": "10.0.0.3:6222"}, IsLinked: func(name string) bool { return name == "n3" },
	})
	pass := func(seconds uint64) {
		for range seconds * tick.PerSecond {
			ticks.Advance(1)
			routes.Tick()
		}
	}
	pass(routelessSeconds - 1)
	if text := routes.Problem("n3"); text != "" || log.Len() > 0 {
		t.Errorf("told while the NATS servers may still start: %q, %s", text, log.String())
	}
	pass(routelessSeconds)
	if text := routes.Problem("n3"); !strings.Contains(text, "10.0.0.3:6222") {
		t.Errorf("of n3: %q", text)
	}
	if lines := strings.Count(log.String(), "level=WARN"); lines != 1 {
		t.Errorf("%d warnings:\n%s", lines, log.String())
	}
	if here, gone := routes.Problem("n1"), routes.Problem("n2"); here != "" || gone != "" {
		t.Errorf("of this member: %q; of one that is not linked: %q", here, gone)
	}
	bus.routed = true
	pass(1)
	if text := routes.Problem("n3"); text != "" {
		t.Errorf("with a route: %q", text)
	}
}

// A member that reports a missing route is passed over as a successor. In a rolling restart, the leader
// stops right after another member has started.
func TestANewRouteCountsWithinATenthOfASecond(t *testing.T) {
	for _, routelessTicks := range []uint64{0, tick.PerSecond / 2, 3 * tick.PerSecond} {
		bus := &routedBus{}
		var ticks tick.Counter
		routes := NewRoutes(RoutesConfig{
			Peers: membertest.Peers(&membertest.Wire{}), Ticks: &ticks, Logger: slog.New(slog.DiscardHandler), Bus: bus,
			IsLinked: func(name string) bool { return name == "n3" },
		})
		for ticks.Now() < routelessTicks+tick.PerSecond/10 {
			bus.routed = ticks.Now() >= routelessTicks
			ticks.Advance(1)
			routes.Tick()
		}
		if routes.Lacking() != 0 {
			t.Errorf("a route that came up after %d ticks still counts as missing", routelessTicks)
		}
	}
}
