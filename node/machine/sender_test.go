package machine

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
)

func TestAStreamRemembersWhichSendersAPublisherCouldForge(t *testing.T) {
	w := newWorldAt(t, feature.Senders-1)
	s, empty := w.stream("A"), w.stream("B")
	mirror := w.stream("M", func(c *server.StreamConfig) { c.Subjects, c.Mirror = nil, &server.StreamSource{Name: "A"} })
	w.publishAll(s, "a.1", "a.2")
	expect(t, "below the level", fmt.Sprint(s.MayHaveForgedClaims(2), mirror.MayHaveForgedClaims(2)), "true true")

	w.reachLevel(feature.Senders)
	w.publishAll(s, "a.3")
	w.publishAll(empty, "b.1")
	for _, m := range []*Machine{w.machine, w.restored()} {
		s, empty := m.StreamOf(s.incarnation), m.StreamOf(empty.incarnation)
		expect(t, "after the raise", fmt.Sprint(s.MayHaveForgedClaims(2), s.MayHaveForgedClaims(3), empty.MayHaveForgedClaims(1)), "true false false")
	}
}
