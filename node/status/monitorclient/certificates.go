package monitorclient

import (
	"slices"
	"strings"
	"time"

	"holdfast/internal/health"
	"holdfast/node/status/events"
	"holdfast/protocol"
)

// weakCertificates is the finding by which release 1.1 reports a device that this release would refuse.
const weakCertificates = "mqtt_weak_certificates"

// RunsOlderRelease reports whether a restart with this release would upgrade a node. A node that does not respond does not count.
func RunsOlderRelease(monitor string) bool {
	s, err := fetchStatus(monitor)
	return err == nil && s.MaxLevel < protocol.MaxLevel
}

// KeepsStrangersOut reports whether a node of release 1.1 has opened its ports, and none admits the network without a login.
func KeepsStrangersOut(monitor string) bool {
	s, err := fetchStatus(monitor)
	if err != nil || s.Usage == nil {
		return false
	}
	return !slices.ContainsFunc(s.Problems, func(p health.Problem) bool {
		return p.Kind == health.OpenPort && strings.Contains(p.Text, "without authentication") // the kind is also for HTTP without TLS
	})
}

// WeakCertificates returns the node's finding on weak certificates, or else the newest event about them, or "".
// The events are those of all members, because a device may connect to any of them.
func WeakCertificates(monitor string) (string, error) {
	s, err := fetchStatus(monitor)
	if err != nil {
		return "", err
	}
	if at := slices.IndexFunc(s.Problems, func(p health.Problem) bool { return p.Kind == weakCertificates }); at >= 0 {
		return s.Problems[at].Text, nil
	}
	list, err := fetchEvents(monitor, events.Query{Since: time.Unix(0, 0)})
	if err != nil {
		return "", err
	}
	var newest events.Event
	for _, e := range list.Events {
		if e.Kind == weakCertificates && !e.Ends && !e.Newest().Before(newest.Newest()) {
			newest = e
		}
	}
	if newest.Text == "" {
		return "", nil
	}
	return "on " + newest.Newest().Format(time.DateOnly) + ", " + newest.Text, nil
}
