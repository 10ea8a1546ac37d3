package jetstream

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

// After a founding, a source has every message of the founder. It repeats only those that the founder did not know to be
// committed, and only if it has copied messages that the founder lacks.
func TestASourceGetsEveryMessageOfASurvivor(t *testing.T) {
	for _, retention := range []server.RetentionPolicy{server.LimitsPolicy, server.InterestPolicy, server.WorkQueuePolicy} {
		for seed := range uint64(40) {
			t.Run(fmt.Sprint(retention, seed), func(t *testing.T) { loseMajority(t, retention, rand.New(rand.NewPCG(seed, 0))) })
		}
	}
}

func loseMajority(t *testing.T, retention server.RetentionPolicy, random *rand.Rand) {
	s := newSites(t, true, server.StreamConfig{Retention: retention})
	s.copy.createStream(sourced(s.source()))
	s.wait(time.Second)
	publishSome := func(f *fixture, kind string) (payloads []string) {
		for i := range random.IntN(4) {
			payloads = append(payloads, fmt.Sprint(kind, i))
			f.publish("r.a", payloads[i])
		}
		return payloads
	}
	committed := publishSome(s.origin, "committed")
	s.wait(time.Second)
	commit := len(s.origin.node.entries)
	unconfirmed := publishSome(s.origin, "unconfirmed")

	survivor := newFixture(t)
	survivor.follow()
	survivor.node.entries = slices.Clone(s.origin.node.entries)
	survivor.node.now = s.origin.node.now + int64(random.IntN(2))*int64(2*time.Second) // before or after the lost messages
	survivor.run()
	survivor.lead()
	replaced := publishSome(survivor, "replaced")
	s.wait(time.Second)
	lost := publishSome(s.origin, "lost")
	s.wait(3 * time.Second)

	survivor.node.now = s.origin.node.now
	survivor.foundWithCommit(commit)
	survivor.bus.sent = nil // it has delivered nothing, because it had no majority
	s.origin = survivor
	later := publishSome(survivor, "later")
	s.reconnect()

	stored := s.copy.stored("S")
	for _, payload := range slices.Concat(committed, unconfirmed, replaced, lost, later) {
		most := 1
		if len(lost) > 0 && slices.Contains(unconfirmed, payload) {
			most = 2
		}
		if count := strings.Count(stored, "="+payload); count == 0 || count > most {
			t.Fatalf("the source has %s %d times: %s", payload, count, stored)
		}
	}
}
