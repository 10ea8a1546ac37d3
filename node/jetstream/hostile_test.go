package jetstream

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

// Whatever a client sends, every member can apply what the door makes of it, write the
// state down and read it back: what one cannot, none can. fixture.run fails otherwise.

// checkpoint writes the whole state down and reads it back.
func (f *fixture) checkpoint() {
	f.Helper()
	const largest = 16 << 20 // that a store takes
	puts, _ := f.machine.Checkpoint()
	again, err := machine.Restore(machine.Options{}, f.machine.Applied(), 0, f.machine.Stamp(), func(yield func(key, value []byte) error) error {
		for _, put := range puts {
			if len(put.Value) > largest {
				return fmt.Errorf("key %x has a value of %d bytes", put.Key, len(put.Value))
			}
			if err := yield(put.Key, put.Value); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		f.Fatal(err)
	}
	if again.Digest() != f.machine.Digest() {
		f.Fatal("the digest differs after a restore")
	}
}

func TestNakWithAnyDelay(t *testing.T) {
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "S"})
	f.createConsumer("S", server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit})
	for _, delay := range []string{"700000h", fmt.Sprintf(`{"delay":%d}`, int64(math.MaxInt64)), fmt.Sprintf(`{"delay":%d}`, int64(math.MinInt64))} {
		f.publish("S", delay)
		got := f.take(f.pull("S", "c", "1"))
		f.ack(got[0], "-NAK "+delay)
	}
	f.checkpoint()
	if got := f.info("S", "c").NumAckPending; got != 3 {
		t.Errorf("%d pending, want 3", got)
	}
}

// A transform can make nothing of a subject, or one of any length.
func TestTransformsToNoSubject(t *testing.T) {
	repeated := func(n int) string { return "y" + strings.Repeat(".{{wildcard(1)}}", n) }
	for _, test := range []struct{ token, destination, sourced string }{
		{"-", "{{split(1,-)}}", "{{split(1,-)}}"},
		{strings.Repeat("t", 4000), repeated(200), repeated(200)},
	} {
		f := newFixture(t)
		f.createStream(server.StreamConfig{
			Name: "S", Subjects: []string{"x.*"}, AllowAtomicPublish: true, AllowBatchPublish: true,
			SubjectTransform: &server.SubjectTransformConfig{Source: "x.*", Destination: test.destination},
			RePublish:        &server.RePublish{Source: "x.*", Destination: "again." + test.destination},
		})
		f.createStream(server.StreamConfig{Name: "O", Subjects: []string{"o.*"}})
		f.createStream(server.StreamConfig{Name: "T", Sources: []*server.StreamSource{{
			Name: "O", SubjectTransforms: []server.SubjectTransformConfig{{Source: "o.*", Destination: test.sourced}},
		}}})
		f.publish("x."+test.token, "one")
		f.publishWith("x."+test.token, wire.HeaderLine+"Nats-Batch-Id: b\r\nNats-Batch-Sequence: 1\r\nNats-Batch-Commit: 1\r\n\r\n", "two")
		f.send("x."+test.token, "r.id.10.fail.1.2.$FI", "", "three")
		f.publish("o."+test.token, "sourced")
		f.wait(time.Second)
		f.checkpoint()
		for name, want := range map[string]uint64{"S": 3, "T": 1} {
			s := f.machine.Stream(name)
			if got := s.State().Msgs; got != want {
				t.Errorf("%s has %d messages, want %d", name, got, want)
			}
			for _, sub := range s.Subjects("") {
				if !strings.HasSuffix(sub.Subject, "."+test.token) {
					t.Errorf("%s: stored as %.20q", name, sub.Subject)
				}
			}
		}
	}
}
