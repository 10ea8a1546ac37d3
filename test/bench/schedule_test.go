package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/test/servers/natsserver"
)

// TestLatenciesCountFromTheDueTime starts the publisher a second late. It checks only lower bounds,
// which a busy machine cannot break.
func TestLatenciesCountFromTheDueTime(t *testing.T) {
	address := natsserver.Start(t, "").Addr().String()
	stop, err := startResponder(address, "n1")
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	w, err := dial(address, pacedInbox+"*")
	if err != nil {
		t.Fatal(err)
	}
	plan := schedule{start: time.Now().Add(-time.Second), interval: 100 * time.Millisecond, messages: 12}
	latencies, err := plan.publish(t.Context(), w, "s")
	if err != nil || len(latencies) != plan.messages {
		t.Fatal(latencies, err)
	}
	if latencies[0] < 1 || latencies[5] < 0.5 {
		t.Errorf("the publisher's own delay is missing: %v", latencies)
	}
	if slices.Min(latencies) < 0 {
		t.Errorf("a message was sent before it was due: %v", latencies)
	}
}

func TestScheduleFailsWithoutAcknowledgements(t *testing.T) {
	w, err := dial(natsserver.Start(t, "").Addr().String(), pacedInbox+"*")
	if err != nil {
		t.Fatal(err)
	}
	plan := schedule{start: time.Now(), interval: time.Millisecond, messages: 3}
	if _, err := plan.publish(t.Context(), w, "s"); err == nil || !strings.Contains(err.Error(), "503") {
		t.Errorf("nobody responds, but the error is %v", err)
	}
}
