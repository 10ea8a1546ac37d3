package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/validate"
)

// When the last messages of many subjects have gone, one look at the stream finds the ones
// before them, not one for each subject.
func TestTheMessagesBeforeAreFoundTogether(t *testing.T) {
	const subjects = 100
	w := newWorld(t)
	s := w.stream("S")
	for i := range 3 * subjects {
		w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d", i%subjects), nil, nil)
	}
	w.apply()
	for i := range subjects {
		seq := uint64(2*subjects + i + 1)
		w.batch.DeleteMessage(s.incarnation, seq, false)
	}
	w.apply()
	if stored, ok := s.Last("s.7"); !ok || stored.Seq != subjects+8 {
		t.Fatalf("found %+v", stored)
	}
	hide(s, 0, s.messages.LastSeq()) // who looks again panics
	for i := range subjects {
		id, _ := s.messages.Subjects().Lookup(fmt.Appendf(nil, "s.%d", i))
		expect(t, "last of a subject", s.messages.LastOfSubject(id), uint64(subjects+i+1))
	}
}

// A large chain of sources is not compared anew for each stream that continues it.
func TestSourcesAreComparedOnce(t *testing.T) {
	w := newWorld(t)
	w.stream("A")
	from := func(name string) func(*server.StreamConfig) {
		return func(c *server.StreamConfig) { c.Sources = []*server.StreamSource{{Name: name}} }
	}
	b := w.stream("B", from("A"))
	w.stream("C", from("B"))
	known := b.circular
	w.stream("D", from("C"))
	expect(t, "known of B", len(known), 1)
	expect(t, "the same as before", &b.circular[0], &known[0])
	expectError(t, w.updateStream("B", func(c *server.StreamConfig) { c.Sources = append(c.Sources, &server.StreamSource{Name: "D"}) }), server.JSStreamInvalidConfigF)
}

// Delivery prefixes are compared with so many subjects only.
func TestManyDeliveryPrefixes(t *testing.T) {
	w := newWorld(t)
	w.stream("O", func(c *server.StreamConfig) {
		c.Subjects = nil
		for i := range validate.MaxSubjects {
			c.Subjects = append(c.Subjects, fmt.Sprintf("o.%d.>", i))
		}
	})
	sources := func(prefixes int) func(c *server.StreamConfig) {
		return func(c *server.StreamConfig) {
			c.Sources = []*server.StreamSource{{Name: "O"}}
			for i := range prefixes {
				c.Sources = append(c.Sources, &server.StreamSource{Name: fmt.Sprint("X", i), External: &server.ExternalStream{ApiPrefix: "$JS.x.API", DeliverPrefix: fmt.Sprint("deliver.", i)}})
			}
		}
	}
	const most = maxPrefixed / validate.MaxSubjects
	w.stream("S", sources(most))
	w.batch.CreateStream(w.normalStream(streamConfig("T", sources(most+1))))
	expectError(t, w.one().Err, server.JSStreamInvalidConfigF)
}

// A consumer with many unanswered messages is restored in parts as it is at once.
func TestAConsumerIsRestoredInParts(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	c := w.consumer(s, server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit, AckWait: time.Second, FilterSubject: "s.*"})
	for i := range 50 {
		w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d", i), nil, []byte(fmt.Sprint("payload of s.", i)))
	}
	w.apply()
	w.deliver(c, 30)
	w.ack(c, AckDone, 0, 3, 3, 8, 8)
	w.pass(time.Minute)
	w.deliver(c, 10)
	backup, config := c.Backup(), *s.Config()
	config.Name, config.Subjects = "R", []string{"r"}
	w.batch.BeginIntake(&config, 1)
	to := w.one().Stream
	for seq := uint64(1); seq <= s.messages.LastSeq(); seq++ {
		stored, _ := s.Message(seq)
		w.batch.StoreFrom(to.incarnation, &Origin{Previous: seq - 1, Seq: seq, Stamp: stored.Stamp}, w.read(stored.Location).Subject, nil, nil)
	}
	w.apply()
	whole, parts := *backup.Config, backup.Parts(7)
	whole.Name, whole.Durable = "whole", "whole"
	w.batch.TakeConsumer(to.incarnation, &ConsumerBackup{Config: &whole, State: backup.State})
	for _, part := range parts {
		if n := len(part.State.Pending); n == 0 || n > 7 {
			t.Errorf("a part with %d messages", n)
		}
		w.batch.TakeConsumer(to.incarnation, part)
	}
	for slot, r := range w.apply().Slots {
		if r.Err != nil {
			t.Fatalf("slot %d: %v", slot, r.Err)
		}
	}
	expect(t, "parts", len(parts), 4)
	expect(t, "state", state(to.Consumer("c")), state(to.Consumer("whole")))
	expect(t, "unanswered", fmt.Sprint(peek(to.Consumer("c"), "position.Unacked.list.items")), fmt.Sprint(peek(to.Consumer("whole"), "position.Unacked.list.items")))
}
