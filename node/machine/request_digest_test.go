package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	natsheader "holdfast/internal/header"
	"holdfast/protocol"
)

func TestAnIDStandsForOneRequest(t *testing.T) {
	w := newWorldAt(t, feature.RequestDigests-1)
	window := func(d time.Duration) func(*server.StreamConfig) {
		return func(c *server.StreamConfig) { c.Duplicates = d }
	}
	w.stream("A", window(time.Minute))
	publish := func(id, digest string) string {
		r := w.publish(w.machine.Stream("A"), "a.x", server.JSMsgId, id, natsheader.RequestDigest, digest)
		if r.Err != nil {
			return fmt.Sprint(r.Err.Code)
		}
		return fmt.Sprint(r.Seq, r.Duplicate)
	}
	expect(t, "below the level", publish("old", "1")+", "+publish("old", "2"), "1 false, 1 true")
	w.reachLevel(protocol.MaxLevel)
	expect(t, "a repeat across the finalization", publish("old", "1"), "1 true")
	const digest = "18446744073709551614"
	expect(t, "the first request", publish("k", digest), "2 false")
	w.machine = w.restored()
	expect(t, "a repeat", publish("k", digest), "2 true")
	expect(t, "another request", publish("k", "2"), "422")
	expect(t, "a client without digests", publish("k", ""), "2 true")

	w.pass(50 * time.Second)
	publish("keeps the page", "")
	w.pass(20 * time.Second)
	expect(t, "after the window", publish("k", ""), "4 false")
	w.updateStream("A", window(time.Hour))
	expect(t, "the digest of an earlier use", publish("k", "2"), "4 true")
}
