package cli

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/wait"
)

// awaitConsumer waits until a consumer of the stream S has this description, inactive_threshold and max_ack_pending.
func (s *station) awaitConsumer(name, want string) {
	s.t.Helper()
	wait.For(s.t, 20*time.Second, "the consumer "+name, func() error {
		c, err := s.js.Consumer(s.t.Context(), "S", name)
		if err != nil {
			return err
		}
		config := c.CachedInfo().Config
		if got := fmt.Sprintf("%s %v %d", config.Description, config.InactiveThreshold, config.MaxAckPending); got != want {
			return fmt.Errorf("got %q, want %q", got, want)
		}
		return nil
	})
}

func TestADefinitionLetsNoOlderConsumerInheritLimits(t *testing.T) {
	t.Parallel()
	s := startStation(t, "# definitions", "").connect()
	stream := jetstream.StreamConfig{Name: "S"}
	s.create(stream)
	for name, policy := range map[string]jetstream.AckPolicy{"old": jetstream.AckExplicitPolicy, "reader": jetstream.AckNonePolicy} {
		_, err := s.js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: name, Description: "printed", AckPolicy: policy})
		s.must(err)
	}
	stream.ConsumerLimits = jetstream.StreamConsumerLimits{InactiveThreshold: time.Hour, MaxAckPending: 2000}
	_, err := s.js.UpdateStream(t.Context(), stream)
	s.must(err)

	_, printed := holdfast("definitions", "-c", s.file)
	s.edit("# definitions", printed)
	expect(t, "definitions --diff -c "+s.file, 0, "a reload would change nothing")
	s.must(s.edit("printed", "edited").reload())
	s.awaitConsumer("old", "edited 0s 1000")
	s.awaitConsumer("reader", "edited 0s 0")
	s.awaitApplied()
}

func TestEditedConsumerLimitsShowNoDrift(t *testing.T) {
	t.Parallel()
	s := startStation(t, "[[stream]]\nname = 'S'\n#limits\n[[stream.consumer]]\nname = 'old'\ndescription = 'a'\n#more", "").connect()
	reload := func(pairs ...string) {
		t.Helper()
		s.must(s.edit(pairs...).reload())
		wait.For(t, 20*time.Second, "the edit is applied without drift", func() error {
			if _, diff := holdfast("definitions", "--diff", "-c", s.file); diff != "a reload would change nothing\n" {
				return fmt.Errorf("the difference is:\n%s", diff)
			}
			return nil
		})
		s.awaitWarnings()
	}
	reload("#limits", "consumer_limits = { inactive_threshold = '1h', max_ack_pending = 2000 }", "#more", "[[stream.consumer]]\nname = 'new'\ndescription = 'b'")
	reload("'1h'", "'2h'", "= 2000", "= 3000")
	s.awaitConsumer("old", "a 0s 1000")
	s.awaitConsumer("new", "b 1h0m0s 2000")

	s.edit("consumer_limits", "#")
	expect(t, "definitions --diff -c "+s.file, 0, "its declared consumers get their definitions again")
	reload()
	s.awaitConsumer("new", "b 0s 1000")

	_, err := s.js.UpdateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "old", Description: "a", InactiveThreshold: time.Hour})
	s.must(err)
	s.awaitWarnings("differs from its definition in inactive_threshold")
}
