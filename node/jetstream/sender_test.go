package jetstream

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	natsheader "holdfast/internal/header"
	"holdfast/internal/reserved"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/protocol"
)

func recording(name, value string) server.StreamConfig {
	return server.StreamConfig{
		Name: name, Subjects: []string{name + ".>"}, Storage: server.FileStorage, Metadata: map[string]string{machine.RecordSenderKey: value},
	}
}

func TestSendersAreRecordedAndGuardedFromTheirLevelOn(t *testing.T) {
	f := newFixture(t, atLevel(feature.Senders-1))
	if refusal := f.refusal("STREAM.CREATE.new", recording("new", "true")); refusal == nil || !strings.Contains(refusal.Description, "--finalize") {
		t.Errorf("the refusal is %v", refusal)
	}
	// Release 1.1 stores the key as plain text.
	old, _ := machine.NormalizeStream(new(recording("old", "true")), machine.Limits{}, false)
	f.apply(func(b *machine.Batch) { b.CreateStream(old) })
	f.updateStream(recording("old", "true"))
	expect := func(header string, watches int) {
		t.Helper()
		sequence := f.publishWith("old.a", "NATS/1.0\r\nA: 1\r\nHoldfast-Sender: boss\r\n\r\n", "x").Sequence
		if response := f.ask("$JS.API.STREAM.MSG.GET.old", "", `{"last_by_subj":"old.a"}`); !strings.Contains(response.payload, asJSONBytes(header)) {
			t.Errorf("message %d is %s, want the header %q", sequence, response.payload, header)
		}
		if got := f.bus.subscriptions[reserved.SendersPrefix+"old.> "+f.door.options.Group]; got != watches {
			t.Errorf("%d subscriptions ask for senders, want %d", got, watches)
		}
	}
	expect("NATS/1.0\r\nA: 1\r\nHoldfast-Sender: boss\r\n\r\n", 0)

	f.node.level = protocol.MaxLevel
	f.node.appendEntry(emptyBatch())
	f.run()
	expect("NATS/1.0\r\nA: 1\r\n\r\n", 1)
	f.updateStream(recording("old", "false"))
	expect("NATS/1.0\r\nA: 1\r\n\r\n", 0)
}

func asJSONBytes(header string) string {
	return `"` + base64.StdEncoding.EncodeToString([]byte(header)) + `"`
}

func TestTheSenderCountsTowardsMaxPayload(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.MaxPayload = 1000 })
	f.wantError(server.JSStreamInvalidConfigF, "STREAM.CREATE.s", recording("s", "yes"))
	f.createStream(recording("s", "true"))
	header := string(natsheader.WithToken(nil, natsheader.Sender{User: "anna"}.Token()))
	fitting := strings.Repeat("x", 1000-len("NATS/1.0\r\nHoldfast-Sender: anna\r\n\r\n"))
	if ack := f.publishWith("s.a", header, fitting); ack.Error != nil {
		t.Error(ack.Error)
	}
	if ack := f.publishWith("s.a", header, fitting+"x"); !server.IsNatsErr(ack.Error, server.JSStreamMessageExceedsMaximumErr) {
		t.Errorf("the response is %+v", ack)
	}
}

const forgedClaims = "NATS/1.0\r\nHoldfast-Sender: boss\r\nHoldfast-Time: 1234\r\n"

// claims lists the sender and the time of each message, as SENDER@TIME.
func (f *fixture) claims(stream string) (all []string) {
	for seq := range f.machine.Stream(stream).LastSeq() {
		header := []byte(f.header(stream, seq+1))
		millis, _ := natsheader.ClaimedTime(header)
		all = append(all, fmt.Sprint(natsheader.SenderOf(header).String(), "@", millis))
	}
	return all
}

func (f *fixture) wantClaims(stream string, want ...string) {
	f.Helper()
	if got := f.claims(stream); fmt.Sprint(got) != fmt.Sprint(want) {
		f.Errorf("%s has the claims %q, want %q", stream, got, want)
	}
}

func (f *fixture) publishAs(user, subject string) {
	f.publishWith(subject, string(natsheader.WithToken(nil, natsheader.Sender{User: user}.Token())), "x")
}

func TestAnUnguardedClaimIsNotPassedOn(t *testing.T) {
	f := newFixture(t, atLevel(feature.Senders-1))
	config := recording("R", "false")
	config.AllowMsgSchedules = true
	f.createStream(config)
	f.createStream(server.StreamConfig{Name: "DEAD", Subjects: []string{"dead"}})
	f.createConsumer("R", server.ConsumerConfig{
		Durable: "C", FilterSubject: "R.a", AckPolicy: server.AckExplicit, Metadata: map[string]string{machine.DeadLetterKey: "dead"},
	})
	f.publishWith("R.a", forgedClaims+"\r\n", "x")
	f.publishWith("R.plan", forgedClaims+"Nats-Schedule: @every 1m\r\nNats-Schedule-Target: R.fired\r\n\r\n", "x")

	f.raise()
	config.Metadata[machine.RecordSenderKey] = "true"
	f.updateStream(config)
	f.publishAs("anna", "R.a")
	for _, delivery := range f.want(f.pull("R", "C", `{"batch":2}`), "x x") {
		f.ack(delivery, "+TERM")
	}
	f.createStream(server.StreamConfig{Name: "COPY", Sources: []*server.StreamSource{{Name: "R"}}})
	f.wait(61 * time.Second)
	f.wantClaims("DEAD", "@0", "anna@0")
	f.wantClaims("COPY", "@0", "@0", "anna@0", "@0")
}

func TestACopyGetsSendersOnceItsOriginGuardsThem(t *testing.T) {
	s := &sites{origin: newFixture(t, atLevel(feature.Senders-1)), copy: newFixture(t)}
	config := server.StreamConfig{Name: "O", Subjects: []string{"r.*"}, Retention: server.WorkQueuePolicy} // its consumer outlasts a reconnect
	s.origin.createStream(config)
	s.copy.createStream(sourced(s.source()))
	s.wait(time.Second)
	s.origin.publishWith("r.a", forgedClaims+"\r\n", "x")
	s.wait(time.Second)

	s.origin.node.level = protocol.MaxLevel // the copy does not ask again
	s.origin.node.appendEntry(emptyBatch())
	s.origin.run()
	config.Metadata = map[string]string{machine.RecordSenderKey: "true"}
	s.origin.updateStream(config)
	s.origin.publishAs("anna", "r.a")
	s.wait(time.Second)
	s.copy.wantClaims("S", "@0", "anna@0")

	s.down = true
	s.copy.replaceLeader()
	s.origin.publishAs("bert", "r.a")
	s.reconnect()
	s.copy.wantClaims("S", "@0", "anna@0", "bert@0")
}

func TestAHubKeepsOnlyTheClaimsThatItsSiteGuards(t *testing.T) {
	for _, level := range []byte{feature.Senders - 1, feature.Senders} {
		f := newFixture(t, atLevel(level))
		north := f.siteStream("north", "R")
		f.createStream(server.StreamConfig{Name: "ALL", Sources: []*server.StreamSource{north.source()}})
		north.connect("one") // like release 1.1
		north.deliver(1, "r", forgedClaims+"|", "x")
		north.guardAllBut(1, 2)
		north.deliver(2, "r", forgedClaims+"|", "x")
		north.deliver(3, "r", forgedClaims+"|", "x")
		f.run()
		f.replaceLeader()
		north.connect("one") // another site, of release 1.1, has taken its place
		north.deliver(4, "r", forgedClaims+"|", "x")
		f.run()
		stored := fmt.Sprint("@", start/int64(time.Millisecond))
		f.wantClaims("ALL", stored, stored, "boss at north@1234", stored)
	}
}

func (c *collectedStream) guardAllBut(first, last uint64) {
	header := wire.AppendPairLine([]byte(wire.StatusHeartbeat), wire.Unguarded, first, last)
	c.send(c.link.Consumer().DeliverSubject, "", string(header)+wire.CRLF, "")
}
