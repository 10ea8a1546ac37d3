package stan

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
)

func (r *rig) restartWith(change func(*stanmap.Settings)) {
	settings := *r.server.Settings
	change(&settings)
	r.lead(&settings)
	r.pass(50 * time.Millisecond)
}

// editStream does what `nats stream edit` does.
func (r *rig) editStream(name string, change func(*server.StreamConfig)) {
	config := *r.machine.Stream(name).Config()
	change(&config)
	var batch machine.Batch
	batch.Reset(r.now)
	batch.UpdateStream(&config)
	_, _ = r.Propose(batch.Bytes()) // the rig takes every entry
	r.pass(50 * time.Millisecond)
}

func (r *rig) limitWarning() string { return LimitWarning(r.machine, "", r.server.Settings) }

func TestALowerLimitWaitsForAnEditOfTheStream(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	for _, data := range []string{"1", "2", "3"} {
		r.publish("a.b", data)
	}
	r.publish("a.small", "1")
	r.restartWith(func(s *stanmap.Settings) {
		s.Channels = map[string]stanmap.Overrides{"a.*": {MaxMsgs: new(int64(2)), MaxBytes: new(int64(5000))}}
	})
	stream := r.machine.Stream("a_b")
	expect(t, "messages", stream.State().Msgs, 3)
	expect(t, "the limit that removes nothing", stream.Config().MaxBytes, 5000)
	expect(t, "the limit of a channel that fits", r.machine.Stream("a_small").Config().MaxMsgs, 2)
	expect(t, r.limitWarning(), strings.HasSuffix(r.limitWarning(), "`nats stream edit --max-msgs=2 -- a_b`"), true)

	entries := len(r.entries)
	r.pass(time.Second)
	expect(t, "entries while the limit waits", len(r.entries), entries)

	r.editStream("a_b", func(c *server.StreamConfig) { c.MaxMsgs = 2 })
	r.subscribe("a.b", nil)
	expect(t, "messages after the edit", r.delivered(), "23")
	expect(t, "the warning", r.limitWarning(), "")
	r.editStream("a_b", func(c *server.StreamConfig) { c.MaxMsgs = 7 })
	r.restartWith(func(*stanmap.Settings) {})
	expect(t, "a later limit of the operator", stream.Config().MaxMsgs, 7)
}

func TestNoChangeOfTheConfiguredLimitsRemovesAMessage(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newRig(t, nil)
		r.connect("c")
		r.publish("ch", "first")
		stream := r.machine.Stream("ch")
		for range 30 {
			for range random.IntN(4) {
				r.publish("ch", "data")
			}
			if random.IntN(5) == 0 {
				r.editStream("ch", func(c *server.StreamConfig) { c.MaxMsgs = 1 + random.Int64N(20) })
			}
			before, age := stream.State().Msgs, stream.Config().MaxAge
			r.restartWith(func(s *stanmap.Settings) {
				s.Limits.MaxMsgs, s.Limits.MaxBytes = random.Int64N(10), 100*random.Int64N(6)
				s.Limits.MaxAge = time.Duration(random.IntN(2)) * time.Second
			})
			expect(t, "messages", stream.State().Msgs, before)
			expect(t, "max_age", stream.Config().MaxAge, age)
		}
	}
}

func TestAWaitingLimitAppliesOnceItRemovesNothing(t *testing.T) {
	r := newRig(t, func(s *stanmap.Settings) { s.Limits.MaxAge = 2 * time.Second })
	r.connect("c")
	r.publish("ch", "1")
	r.restartWith(func(s *stanmap.Settings) { s.Limits.MaxAge = time.Second })
	expect(t, r.limitWarning(), strings.Contains(r.limitWarning(), "--max-age=1s --dupe-window=1s"), true)
	var batch machine.Batch
	batch.Reset(r.now + int64(3*time.Second)) // the message expires
	_, _ = r.Propose(batch.Bytes())
	r.pass(time.Second)
	expect(t, "max_age", r.machine.Stream("ch").Config().MaxAge, time.Second)
	expect(t, "the warning", r.limitWarning(), "")
}
