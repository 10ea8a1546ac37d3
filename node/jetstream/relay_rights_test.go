package jetstream

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/internal/serving/rights"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
)

func relayTo(subject, owner string) server.ConsumerConfig {
	config := server.ConsumerConfig{Durable: "relay", DeliverSubject: subject, AckPolicy: server.AckNone}
	if owner != "" {
		config.Metadata = map[string]string{rights.OwnerKey: owner}
	}
	return config
}

// withNotes has the stream NOTES with the messages sink.own, sink.other and elsewhere, which two relays have brought there.
func withNotes(t *testing.T, finalized bool) *fixture {
	f := newFixture(t)
	if finalized {
		f.raiseLevel()
	}
	f.reconfigure(func(o *Options) {
		o.Rights = rights.Table{
			"narrow": {Name: "narrow", Publish: []string{"in", "sink.own"}, Read: []string{"*"}},
			"wide":   {Name: "wide", Publish: []string{"in", "sink.*", "elsewhere"}, Read: []string{"*"}},
			"admin":  {Name: "admin", Admin: true},
		}
	})
	f.createStream(server.StreamConfig{Name: "NOTES", Subjects: []string{"notes"}})
	f.createStream(server.StreamConfig{Name: "FIRST", Subjects: []string{"sink.*", "elsewhere"}})
	f.createConsumer("FIRST", relayTo("notes", ""))
	for _, subject := range []string{"sink.own", "sink.other", "elsewhere"} {
		f.publish(subject, subject)
	}
	f.wait(time.Second)
	f.deleteStream("FIRST")
	return f
}

func TestARelayStoresOnlyWhatItsOwnerMayPublish(t *testing.T) {
	const all = "sink.own sink.other elsewhere"
	for _, test := range []struct {
		owner   string
		change  func(*server.StreamConfig)
		want    string
		refused uint64
	}{
		{owner: "", want: all},
		{owner: "admin", want: all},
		{owner: "wide", want: all},
		{owner: "narrow", want: "sink.own elsewhere", refused: 1},
		{"narrow", func(c *server.StreamConfig) { c.Sources = []*server.StreamSource{{Name: "LATER"}} }, "sink.own", 2},
		{"narrow", func(c *server.StreamConfig) {
			c.SubjectTransform = &server.SubjectTransformConfig{Source: "in", Destination: "elsewhere"}
		}, "sink.own", 2},
	} {
		for _, finalized := range []bool{false, true} {
			f := withNotes(t, finalized)
			log := f.captureLog()
			sink := server.StreamConfig{Name: "SINK", Subjects: []string{"in", "sink.*"}}
			if test.change != nil {
				test.change(&sink)
			}
			f.createStream(sink)
			f.createConsumer("NOTES", relayTo("in", test.owner))
			f.wait(2 * time.Second)
			if got := f.collected(payloadOf); got != test.want {
				t.Errorf("owner %q, finalized %t: the stream has %q, want %q", test.owner, finalized, got, test.want)
			}
			if isLogged := strings.Contains(log.String(), "may not have messages stored on"); isLogged != (test.refused > 0) {
				t.Errorf("owner %q: the log has %q", test.owner, log)
			}
			var counted uint64
			for _, l := range f.machine.Stream("SINK").Ledger(f.node.now).Refused {
				counted += l.Count
			}
			if finalized && counted != test.refused {
				t.Errorf("owner %q: %d refusals are counted, want %d", test.owner, counted, test.refused)
			}
		}
	}
}

func TestDeletingARelayDoesNotHideItsOwner(t *testing.T) {
	f := withNotes(t, true)
	f.createStream(server.StreamConfig{Name: "SINK", Subjects: []string{"in", "sink.*"}})
	f.createConsumer("NOTES", server.ConsumerConfig{Durable: "relay", DeliverSubject: "sink.own", AckPolicy: server.AckNone,
		Metadata: map[string]string{rights.OwnerKey: "narrow"}}) // nobody subscribes, so only the entry below delivers
	relay := f.machine.Stream("NOTES").Consumer("relay").Incarnation()
	f.applyAt(byte(f.machine.Level()), func(b *machine.Batch) {
		b.Deliver(relay, 10, 0)
		b.DeleteConsumer(relay)
	})
	f.wait(time.Second)
	if got := f.collected(payloadOf); got != "sink.own elsewhere" {
		t.Errorf("the stream has %q", got)
	}
}

func TestASourcedMessageCanGoOnIntoAnotherStream(t *testing.T) {
	for _, republishes := range []bool{false, true} {
		f := newFixture(t)
		f.createStream(orders())
		f.createStream(server.StreamConfig{Name: "SINK", Subjects: []string{"in"}})
		all := server.StreamConfig{Name: "ALL", Sources: []*server.StreamSource{{Name: "ORDERS"}}}
		if republishes {
			all.RePublish = &server.RePublish{Source: "orders.a", Destination: "in"}
		}
		f.createStream(all)
		if !republishes {
			f.createConsumer("ALL", relayTo("in", ""))
		}
		f.publishWith("orders.a", wire.HeaderLine+"Kept: yes\r\n\r\n", "reading")
		f.wait(2 * time.Second)
		got := f.collected(func(m machine.Message) string { return fmt.Sprintf("%s %s", m.Header, m.Payload) })
		if !strings.HasSuffix(got, "reading") || !strings.Contains(got, "Kept: yes") || strings.Contains(got, server.JSStreamSource) {
			t.Errorf("republished: %t; the stream has %q", republishes, got)
		}
	}
}

func TestTheTableSaysWhyNobodyPulls(t *testing.T) {
	f := withWork(t, 0)
	f.createConsumer("ORDERS", server.ConsumerConfig{Durable: "own", Metadata: map[string]string{rights.OwnerKey: "u"}})
	for _, test := range []struct {
		user           rights.User
		consumer, want string
	}{
		{rights.User{Admin: true}, "work", ""},
		{rights.User{Consume: []rights.Consumer{{Stream: "ORDERS", Name: "*"}}}, "work", ""},
		{rights.User{Read: []string{"ORDERS"}}, "work", "no [[user]] without admin may pull"},
		{rights.User{Read: []string{"ORDERS"}}, "own", ""},
		{rights.User{}, "own", `user u may not use consumer "own"`},
	} {
		test.user.Name = "u"
		err := rights.Table{"u": &test.user}.CheckDeliveries(f.machine.Stream("ORDERS").Consumer(test.consumer))
		if (err == nil) != (test.want == "") || !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v gets %v", test, err)
		}
	}
}
