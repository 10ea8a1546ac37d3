package integration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"holdfast/node/offline"

	"github.com/nats-io/nats.go/jetstream"
)

// hasExtensions reports whether a kept store or backup also holds what fillExtensions makes.
func hasExtensions(name string) bool { return strings.Contains(name, "extensions") }

func keptLetterStream(maxMsgs int64) jetstream.StreamConfig {
	return jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead"}, MaxMsgs: maxMsgs, Discard: jetstream.DiscardNew}
}

// fillExtensions stores a batch across two streams, and gives up three jobs. The first becomes a dead
// letter and fills the target stream, so the other two wait.
func fillExtensions(c *client, n *node) {
	c.t.Helper()
	c.create(groupMember("LEFT"))
	c.create(groupMember("RIGHT"))
	_, err := c.publishBatch([]byte("kept"), "LEFT.1", "RIGHT.1", "LEFT.2")
	must(c.t, err)

	c.create(keptLetterStream(1))
	jobs := c.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}, Retention: jetstream.WorkQueuePolicy})
	worker := c.consumer(jobs, jetstream.ConsumerConfig{Durable: "w", Metadata: map[string]string{"holdfast.dead_letter": "dead"}})
	for i := 1; i <= 3; i++ {
		c.mustPublish("jobs", fmt.Sprint("job ", i))
		must(c.t, c.fetch(worker, 1)[0].TermWithReason(fmt.Sprint("reason ", i)))
	}
	n.wantMetric(c.t, "holdfast_blocked_dead_letters 2")
}

// verifyExtensions expects the batch and the waiting dead letters, and that both features go on.
func verifyExtensions(c *client, n *node) {
	c.t.Helper()
	_, err := c.publishBatch([]byte("new"), "RIGHT.2", "LEFT.3")
	must(c.t, err)
	for name, want := range map[string]string{"LEFT": "map[1:kept 2:kept 3:new]", "RIGHT": "map[1:kept 2:new]"} {
		s, err := c.js.Stream(c.ctx, name)
		must(c.t, err)
		check(c.t, "the messages of "+name, fmt.Sprint(c.readAll(s)), want)
	}

	n.wantMetric(c.t, "holdfast_blocked_dead_letters 2")
	dead, err := c.js.UpdateStream(c.ctx, keptLetterStream(-1))
	must(c.t, err)
	for i, m := range c.fetch(c.consumer(dead, jetstream.ConsumerConfig{Durable: "reader"}), 3) {
		check(c.t, "a dead letter", string(m.Data())+"; "+m.Headers().Get("Holdfast-Dead-Letter-Reason"), fmt.Sprintf("job %d; terminated: reason %[1]d", i+1))
	}
	jobs, err := c.js.Stream(c.ctx, "JOBS")
	must(c.t, err)
	check(c.t, "jobs and dead letters", fmt.Sprint(c.info(jobs).State.Msgs, c.info(dead).State.Msgs), "0 3")
}

// hasKeys reports whether a kept store also holds what fillKeys makes.
func hasKeys(name string) bool { return strings.Contains(name, "keys") }

// fillKeys leaves a message in flight and another waiting for its key, before an acknowledged message.
func fillKeys(c *client, n *node) {
	c.t.Helper()
	const century = 100 * 365 * 24 * time.Hour
	stream := c.create(jetstream.StreamConfig{Name: "STEPS", Subjects: []string{"steps.>"}})
	consumer := c.consumer(stream, jetstream.ConsumerConfig{Durable: "w", AckWait: century, MaxAckPending: 2, Metadata: byDevice})
	for _, payload := range []string{"a1", "a2", "b1"} {
		c.mustPublish("steps."+payload[:1], payload)
	}
	got := c.fetch(consumer, 2)
	n.wantStatusText(c.t, "max_ack_pending is reached", true)
	c.acknowledge(got[1])
}

// verifyKeys expects the waiting message once its key is free, and no other.
func verifyKeys(c *client) {
	c.t.Helper()
	stream, err := c.js.Stream(c.ctx, "STEPS")
	must(c.t, err)
	consumer, err := stream.Consumer(c.ctx, "w")
	must(c.t, err)
	c.fetchNothing(consumer)
	must(c.t, stream.DeleteMsg(c.ctx, 1))
	check(c.t, "the next message", string(c.fetch(consumer, 1)[0].Data()), "a2")
	c.fetchNothing(consumer)
}

// hasLosses reports whether a kept store also holds what fillLosses makes.
func hasLosses(name string) bool { return strings.Contains(name, "losses") }

// fillLosses leaves a consumer with a cleared loss, two open ones, and a message in progress. Its stream has refused
// a message.
func fillLosses(t *testing.T, n *node) {
	t.Helper()
	c := newClient(t, n)
	const century = 100 * 365 * 24 * time.Hour
	stream := c.create(jetstream.StreamConfig{Name: "LOSSY", Subjects: []string{"lossy"}, MaxMsgs: 2, MaxMsgSize: 500})
	consumer := c.consumer(stream, jetstream.ConsumerConfig{Durable: "w", AckWait: century})
	for range 3 {
		c.mustPublish("lossy", "x")
	}
	n.run(t, 0, "losses", "--clear", "--yes")
	c.mustPublish("lossy", "x")
	must(t, c.js.Conn().Publish("lossy", make([]byte, 501)))
	got := c.fetch(consumer, 2)
	must(t, got[1].InProgress())
	must(t, got[0].Term())
	awaitOutput(t, []string{"losses", "--monitor", n.monitorAddress()}, "1 message to max_msgs", "1 message to term")
}

// verifyKeptLosses reads the losses of a stopped store at the time of its last entry.
func verifyKeptLosses(t *testing.T, directory string) {
	t.Helper()
	m, err := offline.Access{}.State(directory)
	must(t, err)
	s, kept := m.Stream("LOSSY"), ""
	for _, l := range append(s.Consumer("w").Losses(m.Stamp()), s.Ledger(m.Stamp()).Refused...) {
		kept += fmt.Sprint(l.Cause, l.Ranges, " ")
	}
	want := "max_msgs [{2 2 1}] term [{3 3 1}] "
	if m.KeepsLedgers() {
		want += "max_msg_size [{4 4 1}] "
	}
	check(t, "the kept losses", kept, want)
}

// verifyLosses expects a new loss to be counted. The kept ones may have ended, because they last a day.
func verifyLosses(t *testing.T, n *node) {
	t.Helper()
	c := newClient(t, n)
	stream, err := c.js.Stream(c.ctx, "LOSSY")
	must(t, err)
	must(t, stream.DeleteMsg(c.ctx, 4))
	wantWords(t, n.run(t, 0, "losses"), "1 message to delete (intended)", "UTC: sequence 4\n")
}
