package integration

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

var toDeadJobs = map[string]string{"holdfast.dead_letter": "dead.jobs"}

// TestDeadLettersSurviveKilledLeaders kills the leader twice while workers terminate and reject jobs.
func TestDeadLettersSurviveKilledLeaders(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	const perRound = 300
	c := startCluster(t, 3)
	admin := withConnection(t, connectAll(t, c.nodes...))
	jobs := admin.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}, Retention: jetstream.WorkQueuePolicy})
	admin.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead.>"}})
	admin.consumer(jobs, jetstream.ConsumerConfig{Durable: "w", MaxDeliver: 2, AckWait: 200 * time.Millisecond, MaxAckPending: 8, Metadata: toDeadJobs})

	var want []int
	for range 2 {
		leader := c.waitReady(t)
		worker := newClient(t, c.others(leader)[0])
		for range perRound {
			want = append(want, len(want)+1)
			worker.mustPublish("jobs", strconv.Itoa(len(want)))
		}
		consumer, err := worker.js.Consumer(worker.ctx, "JOBS", "w")
		if err != nil {
			t.Fatal(err)
		}
		busy, handled := make(chan struct{}), 0
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			if handled++; handled == perRound/3 {
				close(busy)
			}
			if handled%2 == 0 {
				_ = m.TermWithReason("poison") // a lost ack only leads to another delivery
			} else {
				_ = m.Nak()
			}
		})
		if err != nil {
			t.Fatal(err)
		}
		select {
		case <-busy:
		case <-time.After(readyLimit):
			t.Fatal("the worker gets no jobs")
		}
		leader.kill(t)
		eventually(t, readyLimit, "jobs are left", func() error {
			s, err := worker.js.Stream(worker.ctx, "JOBS")
			if err == nil && s.CachedInfo().State.Msgs > 0 {
				err = fmt.Errorf("%d jobs", s.CachedInfo().State.Msgs)
			}
			return err
		})
		consuming.Stop()
		leader.start(t)
	}

	reader := newClient(t, c.waitReady(t))
	got := reader.sequencesIn("DEAD", len(want), func(m jetstream.Msg) int {
		seq, _ := strconv.Atoi(m.Headers().Get("Holdfast-Dead-Letter-Sequence"))
		check(t, "the payload", string(m.Data()), strconv.Itoa(seq))
		check(t, "the copies", reader.metadata(m).Sequence.Stream+reader.metadata(m).NumPending, uint64(len(want)))
		return seq
	})
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("the copies are of the jobs %v", got)
	}
}

// TestEveryMemberReportsBlockedDeadLetters also checks that a client can read the copy of a message of
// the largest size, which the added headers make larger than max_payload.
func TestEveryMemberReportsBlockedDeadLetters(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	c := startCluster(t, 3)
	client := newClient(t, c.others(c.waitReady(t))[0])
	jobs := client.create(jetstream.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}, Retention: jetstream.WorkQueuePolicy})
	dead := client.create(jetstream.StreamConfig{Name: "DEAD", Subjects: []string{"dead.>"}, MaxMsgs: 1, Discard: jetstream.DiscardNew})
	consumer := client.consumer(jobs, jetstream.ConsumerConfig{Durable: "w", Metadata: toDeadJobs})
	largest := strings.Repeat("x", int(client.nc.MaxPayload()))
	client.mustPublish("dead.other", "")
	if _, err := client.js.Publish(client.ctx, "jobs", []byte(largest)); err != nil { // without an ID, which would not fit
		t.Fatal(err)
	}
	if err := client.fetch(consumer, 1)[0].Term(); err != nil {
		t.Fatal(err)
	}
	const warning, labels = `the dead letters of consumer "w" cannot be stored, and 1 wait in stream "JOBS"`, `{account="$G",consumer="w",stream="JOBS"}`
	for _, n := range c.nodes {
		n.wantStatusText(t, warning, true)
		n.wantMetric(t, "holdfast_blocked_dead_letters 1")
		n.wantMetric(t, "holdfast_consumer_waiting_dead_letters"+labels+" 1")
	}
	if err := dead.Purge(client.ctx); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.nodes {
		n.wantStatusText(t, warning, false)
		n.wantMetric(t, "holdfast_consumer_dead_letters_total"+labels+" 1")
	}
	check(t, "the copy is whole", string(client.fetch(client.consumer(dead, jetstream.ConsumerConfig{}), 1)[0].Data()) == largest, true)
	if stored, err := dead.GetMsg(client.ctx, 2); err != nil || string(stored.Data) != largest {
		t.Errorf("get the copy: %v", err)
	}
}
