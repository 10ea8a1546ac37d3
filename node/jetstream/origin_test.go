package jetstream

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
	"holdfast/node/jetstream/internal/api"
)

func TestTheMessagesOfAStreamShareALaneAndEachSiteHasItsOwn(t *testing.T) {
	f := withWork(t, 0)
	toNorth := sitelink.Copy{Direction: sitelink.ToSite, Site: "north", Stream: "ORDERS"}.Consumer()
	toNorth.Name = "" // the fixture would add it to the durable's name
	f.createConsumer("ORDERS", *toNorth)
	for subject, want := range map[string]string{
		"$JS.API.CONSUMER.RESET.ORDERS.to-north":       "site.north",
		"$JS.FC.ORDERS.to-north.word":                  "site.north",
		"$JS.API.CONSUMER.RESET.ORDERS.work":           "ORDERS",
		"orders.a":                                     "ORDERS",
		"$JS.ACK.ORDERS.work.1.1.1.1.0":                "ORDERS",
		"$JS.FC.ORDERS.push.word":                      "ORDERS",
		"$JS.FC._." + globalHash + ".ORDERS.push.word": "ORDERS",
		"$JS.API.CONSUMER.MSG.NEXT.ORDERS.work":        "ORDERS",
		"$JS.API.STREAM.PURGE.ORDERS":                  "ORDERS",
		"$JS.API.STREAM.INFO.MISSING":                  "MISSING",
		"$JS.API.INFO":                                 otherLane,
		"unknown":                                      "",
	} {
		if got := f.door.Origin().Lane(&Message{Subject: []byte(subject)}); got != want {
			t.Errorf("%s waits in the lane %q, want %q", subject, got, want)
		}
	}
}

func TestOrderHoldsWhenASubjectMovesToAnotherStream(t *testing.T) {
	const messages = 400
	f := newFixture(t)
	f.createStream(server.StreamConfig{Name: "OLD", Subjects: []string{"s"}})
	f.send("$JS.API.STREAM.DELETE.OLD", "", "", "")
	for i := range messages {
		if i == messages/2 { // most of the first half still waits at the origin
			f.door.Flush()
			f.commit()
			f.sendFromMany("$JS.API.STREAM.CREATE.NEW", "", `{"name":"NEW","subjects":["s"],"storage":"file"}`)
			f.door.Flush()
			f.commit()
		}
		f.send("s", "", "", fmt.Sprintf("%04d", i)+strings.Repeat("x", 64<<10))
	}
	f.run()
	s, last := f.machine.Stream("NEW"), ""
	if s.LastSeq() <= messages/2 {
		t.Fatalf("the new stream has only %d messages", s.LastSeq())
	}
	for seq := range s.LastSeq() {
		stored, _ := s.Message(seq + 1)
		m, _ := f.door.env.Reader.Read(stored.Location)
		number := string(m.Payload[:4])
		if number < last {
			t.Fatalf("message %s is stored behind %s", number, last)
		}
		last = number
	}
}

func TestAResentPurgeLeavesTheMessagesThatCameLater(t *testing.T) {
	for request, want := range map[string]struct {
		response string
		left     uint64
	}{
		`{"filter":"orders.a"}`:                  {`"success":true`, 3},
		`{"filter":"orders.a","seq":1000000000}`: {`"success":true`, 3},
		`{"filter":"orders.a","keep":1}`:         {`"err_code":10008`, 13},
	} {
		f, inbox := purgeMany(t, api.PurgeStep+10, request)
		for range 3 {
			f.send("orders.a", "", "", "later")
		}
		f.flush()
		f.commit() // the first step, and the later messages
		f.replaceLeader()
		f.run()
		got, left := f.take(inbox), f.machine.Stream("ORDERS").State().Msgs
		if len(got) != 1 || !strings.Contains(got[0].payload, want.response) || left != want.left {
			t.Errorf("%s: %d messages are left, want %d; answered %q", request, left, want.left, got)
		}
	}
}

func TestMessagesThatMayWaitAreResentBehindLaterOnes(t *testing.T) {
	f := withAtomic(t)
	f.add("b", 1, "", "staged")
	f.publish("orders.a", "single")
	f.replaceLeader()
	f.add("b", 2, "1", "commit")
	if f.run(); f.last() != 3 {
		t.Errorf("%d messages", f.last())
	}
}
