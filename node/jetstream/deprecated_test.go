package jetstream

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/jetstream/internal/api"
	"holdfast/node/jetstream/internal/wire"
)

// leaderOnly replaces the door with one in the deprecated mode, which gets the messages of clients
// straight from the bus.
func (f *fixture) leaderOnly(change ...func(*Options)) {
	f.follow()
	f.member.origin.Abandon()
	f.member = nil
	f.reconfigure(func(o *Options) {
		o.Queue, o.Node = &Queue{}, f.node
		for _, c := range change {
			c(o)
		}
	})
}

// TestRequestsDoNotWaitForWhatIsLost has the log refuse what came before, and then
// the leadership end.
func TestRequestsDoNotWaitForWhatIsLost(t *testing.T) {
	f := withWork(t, 1)
	f.leaderOnly()
	f.node.refuse = errors.New("no room")
	f.send("orders.a", "", "", "x")
	f.send(wire.APIPrefix+"STREAM.INFO.ORDERS", "info", "", "")
	f.flush()
	f.node.refuse = nil
	f.run()
	if got := f.take("info"); len(got) != 1 || !strings.Contains(got[0].payload, `"messages":1,`) {
		t.Errorf("answered with %q", got)
	}
	f.send("orders.a", "", "", "y")
	f.send(wire.APIPrefix+"STREAM.INFO.ORDERS", "again", "", "")
	f.send(wire.NextPrefix+"ORDERS.work", "pull", "", `{"batch":5,"no_wait":true}`)
	f.door.Handover()
	f.door.Yield()
	f.flush()
	if len(f.node.forward) != 2 || string(f.node.forward[0].Reply) != "again" || string(f.node.forward[1].Reply) != "pull" {
		t.Errorf("forwarded %q", f.node.forward)
	}
}

// A hand-over that comes to nothing does not touch what is staged.
func TestBatchesOutliveAHandoverThatFails(t *testing.T) {
	f := withAtomic(t)
	f.leaderOnly()
	f.add("b", 1, "", "x")
	f.door.Handover()
	inbox := f.inbox()
	f.send("orders.a", inbox, "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 2\r\nNats-Batch-Commit: 1\r\n\r\n", "y")
	f.lead()
	f.run()
	f.want(inbox, `{"stream":"ORDERS","seq":2,"batch":"b","count":2}`)
}

// The next leader gets what was staged before what came during the hand-over.
func TestBatchesOutliveAHandover(t *testing.T) {
	f := withAtomic(t)
	f.leaderOnly()
	f.add("b", 1, "", "x")
	f.add("b", 2, "", "y")
	f.door.Handover()
	inbox := f.inbox()
	f.send("orders.a", inbox, "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: 3\r\nNats-Batch-Commit: 1\r\n\r\n", "z")
	f.succeed()
	f.run()
	f.want(inbox, `{"stream":"ORDERS","seq":3,"batch":"b","count":3}`)
	f.wantStored("ORDERS", "1:orders.a=x 2:orders.a=y 3:orders.a=z")
}

// TestIncrementsDuringAHandover: one that has to be computed anew goes to the next
// leader, who computes from what is stored.
func TestIncrementsDuringAHandover(t *testing.T) {
	f := withCounter(t)
	f.leaderOnly()
	f.want(f.settle(f.incr("c.x", "1", "Nats-Msg-Id: a")), `{"stream":"C","seq":1,"val":"1"}`)
	same, second := f.incr("c.x", "100", "Nats-Msg-Id: a"), f.incr("c.x", "2")
	f.door.Handover()
	f.run()
	f.want(same, `{"stream":"C","seq":1,"duplicate": true}`)
	f.want(second, "")
	f.lead() // nobody else did
	f.run()
	f.want(second, `{"stream":"C","seq":2,"val":"3"}`)
	f.node.refuse = errors.New("refused")
	lost := f.incr("c.x", "50")
	f.flush()
	f.node.refuse = nil
	f.follow()
	f.lead()
	f.want(f.settle(f.incr("c.x", "3")), `{"stream":"C","seq":3,"val":"6"}`)
	f.want(lost, "")
}

// TestBatchesOfIncrementsDuringAHandover: one that has to be computed anew goes to the next
// leader, whichever message has committed it, or goes on if there is none.
func TestBatchesOfIncrementsDuringAHandover(t *testing.T) {
	for _, abandoned := range []bool{true, false} {
		for commit, want := range map[string]string{
			"1":   `{"stream":"C","seq":4,"batch":"b","count":3}`,
			"eob": `{"stream":"C","seq":3,"batch":"b","count":2}`,
		} {
			f := newFixture(t)
			f.leaderOnly()
			f.createStream(server.StreamConfig{Name: "C", Subjects: []string{"c.>"}, AllowMsgCounter: true, AllowAtomicPublish: true})
			f.settle(f.incr("c.x", "1", "Nats-Msg-Id: a"))
			f.incr("c.x", "7", "Nats-Msg-Id: a") // adds nothing: the sums behind it are wrong
			f.incr("c.x", "10", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 1")
			f.incr("c.x", "20", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 2")
			committed := f.incr("c.x", "30", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 3", "Nats-Batch-Commit: "+commit)
			f.door.Handover()
			f.run()
			f.want(committed, "")
			if abandoned {
				f.lead()
			} else {
				f.succeed()
			}
			f.run()
			f.want(committed, want)
		}
	}
}

// TestStepsDuringAHandover: what waits goes to the next leader, before what came
// later, or goes on if there is none.
func TestStepsDuringAHandover(t *testing.T) {
	for _, abandoned := range []bool{true, false} {
		f := withIngestCounter(t)
		f.leaderOnly()
		f.incr("c.x", "7", "Nats-Msg-Id: a")
		f.count("b fail", 1, server.FastBatchOpStart, "10")
		f.count("b fail", 2, server.FastBatchOpAppend, "20")
		f.door.Handover()
		f.count("b fail", 3, server.FastBatchOpCommit, "30")
		f.run()
		f.wantValues("1")
		if abandoned {
			f.lead()
		} else {
			f.succeed()
		}
		f.run()
		f.wantValues("1 11 31 61")
		if told := f.told(); !strings.HasSuffix(told, `{"stream":"C","seq":4,"batch":"b","count":3}`) {
			t.Errorf("abandoned %v: told %s", abandoned, told)
		}
	}
}

// TestBatchesThatEndBeforeAHandover: the end waits for the steps before it, and goes to the
// next leader with those that are computed anew.
func TestBatchesThatEndBeforeAHandover(t *testing.T) {
	for _, abandoned := range []bool{true, false} {
		for _, anew := range []bool{true, false} {
			f := withIngestCounter(t)
			f.leaderOnly()
			if anew {
				f.incr("c.x", "7", "Nats-Msg-Id: a")
			}
			f.count("b fail", 1, server.FastBatchOpStart, "10")
			f.count("b fail", 2, server.FastBatchOpAppend, "20")
			f.count("b fail", 3, server.FastBatchOpCommitEob, "0")
			f.door.Handover()
			f.run()
			if abandoned {
				f.lead()
			} else {
				f.succeed()
			}
			f.run()
			f.wantValues("1 11 31")
			if told := f.told(); !strings.HasSuffix(told, `{"stream":"C","seq":3,"batch":"b","count":2}`) {
				t.Errorf("abandoned %v, anew %v: told %s", abandoned, anew, told)
			}
		}
	}
}

// TestFormerLeadersAnswerPublishers: what a leader had proposed is stored, or something else
// is in its place, after others have elected another one.
func TestFormerLeadersAnswerPublishers(t *testing.T) {
	f := withWork(t, 0)
	f.leaderOnly()
	f.createStream(server.StreamConfig{Name: "C", Subjects: []string{"c.>"}, AllowMsgCounter: true, AllowAtomicPublish: true})
	stored, replaced := f.inbox(), f.inbox()
	f.send("orders.a", stored, "", "x")
	counted := f.incr("c.x", "5")
	begun := f.incr("c.x", "1", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 1")
	committed := f.incr("c.x", "1", "Nats-Batch-Id: b", "Nats-Batch-Sequence: 2", "Nats-Batch-Commit: 1")
	f.want(begun, "")
	f.flush()
	f.follow()
	f.commit()
	f.want(stored, `{"stream":"ORDERS","seq":1}`)
	f.want(counted, `{"stream":"C","seq":1,"val":"5"}`)
	f.want(committed, `{"stream":"C","seq":3,"batch":"b","count":2}`)

	f.lead()
	f.send("orders.a", replaced, "", "x")
	f.flush()
	f.follow()
	former := f.door
	f.node.entries = f.node.entries[:len(f.node.entries)-1]
	f.node.now += int64(time.Second)
	f.door = New(former.options)
	f.lead()
	f.send("orders.a", "", "", "another")
	f.flush()
	f.door = former
	f.commit()
	if len(f.bus.sent) != 0 || reflect.ValueOf(former.env.Batcher).Elem().FieldByName("orphans").Len() != 0 {
		t.Errorf("sent %q, still undecided: %d", f.bus.sent, reflect.ValueOf(former.env.Batcher).Elem().FieldByName("orphans").Len())
	}
}

func TestHandoverLosesNothing(t *testing.T) {
	f := withWork(t, 0)
	f.leaderOnly()
	inbox := f.inbox()
	f.send("orders.a", inbox, "", "before")
	f.door.Handover()
	f.send("orders.a", inbox, "", "during")
	f.run()
	f.want(inbox, `{"stream":"ORDERS","seq":1}`)
	f.follow()
	if len(f.node.forward) != 1 || string(f.node.forward[0].Payload) != "during" || string(f.node.forward[0].Reply) != inbox {
		t.Errorf("forwarded %q", f.node.forward)
	}
	f.lead()
	f.door.Handover()
	f.door.Yield()
	f.send("orders.a", inbox, "", "late")
	f.flush()
	if len(f.node.forward) != 2 || len(f.bus.yielded) != 5 {
		t.Errorf("forwarded %q, yielded %v", f.node.forward, f.bus.yielded)
	}
	f.lead()
	f.door.Handover()
	f.send("orders.a", inbox, "", "again")
	f.lead()
	f.run()
	f.want(inbox, `{"stream":"ORDERS","seq":2}`)
}

// TestHandoverRepublishes: what follows from the last entries of a leader nobody else sends,
// and the next leader stores it where a stream takes it.
func TestHandoverRepublishes(t *testing.T) {
	f := newFixture(t)
	f.leaderOnly()
	config := orders()
	config.RePublish = &server.RePublish{Source: ">", Destination: "copy.>"}
	f.createStream(config)
	f.createStream(server.StreamConfig{Name: "OTHER"})
	f.createStream(server.StreamConfig{Name: "LOG", Subjects: []string{"copy.>", "$JS.EVENT.ADVISORY.STREAM.DELETED.>"}})
	inbox := f.inbox()
	f.send("orders.a", inbox, "", "x")
	f.send(wire.APIPrefix+"STREAM.DELETE.OTHER", "", "", "")
	f.door.Handover()
	f.run()
	f.want(inbox, `{"stream":"ORDERS","seq":1}`)
	f.want("copy.orders.a", "x")
	f.reconfigure(func(*Options) {})
	f.run()
	if got := f.machine.Stream("LOG").State(); got.Msgs != 2 || got.NumSubjects != 2 {
		t.Errorf("the next leader stored %+v", got)
	}
}

// TestForwardedMessagesGoFirst: the leader before has what a client sent first, and it comes
// later than what the client sent afterwards.
func TestForwardedMessagesGoFirst(t *testing.T) {
	f := withWork(t, 0)
	f.leaderOnly()
	inbox := f.inbox()
	f.door.Await()
	f.send("orders.a", inbox, "", "second")
	f.run()
	f.want(inbox, "")
	f.door.Forwarded(&Message{Subject: []byte("orders.a"), Reply: []byte(inbox), Payload: []byte("first")})
	f.run()
	f.want(inbox, `{"stream":"ORDERS","seq":1}`)
	f.door.Proceed()
	f.run()
	f.want(inbox, `{"stream":"ORDERS","seq":2}`)
	f.want(f.pull("ORDERS", "work", "2"), "first second")
}

// What a link does not take is offered to it again.
func TestForwardingWaitsForTheLink(t *testing.T) {
	f := withWork(t, 0)
	f.leaderOnly()
	f.door.Handover()
	for _, payload := range []string{"a", "b", "c"} {
		f.send("orders.a", "", "", payload)
	}
	f.door.Yield()
	for taken := 1; taken <= 3; taken++ {
		f.node.takes = 1
		f.flush()
		if len(f.node.forward) != taken || f.door.env.Handoff.Len() != 3-taken {
			t.Fatalf("forwarded %q, %d are left", f.node.forward, f.door.env.Handoff.Len())
		}
	}
}

func TestHandoverForwardsReads(t *testing.T) {
	f := withWork(t, 1)
	f.leaderOnly()
	f.send(wire.APIPrefix+"STREAM.INFO.ORDERS", "first", "", "")
	f.door.Handover()
	f.send(wire.APIPrefix+"STREAM.INFO.ORDERS", "second", "", "")
	f.door.Barriered(f.node.barriers[0], false)
	f.node.barriers = nil
	f.door.Yield()
	f.flush()
	if len(f.node.forward) != 2 || string(f.node.forward[0].Reply) != "second" || string(f.node.forward[1].Reply) != "first" {
		t.Errorf("forwarded %q", f.node.forward)
	}
	f.follow()
	if len(f.bus.sent) != 0 {
		t.Errorf("answered %q", f.bus.sent)
	}
}

func TestReadsNeedTheLead(t *testing.T) {
	f := withWork(t, 1)
	f.leaderOnly()
	inbox := f.inbox()
	f.send(wire.APIPrefix+"STREAM.INFO.ORDERS", inbox, "", "")
	f.send(wire.APIPrefix+"STREAM.DELETE.NONE", inbox, "", "")
	f.flush()
	f.door.Barriered(f.node.barriers[0], false)
	f.node.barriers = nil
	unavailable := `{"type":"io.nats.jetstream.api.v1.system_response","error":{"code":503,"err_code":10008,"description":"` +
		server.NewJSClusterNotAvailError().Description + `"}}`
	f.want(inbox, unavailable+" "+unavailable)
}

// A client is told once of a hand-over, however many of its requests wait: each time
// it hears of one, nats.go asks for all that it wants.
func TestHandoverIsToldOnce(t *testing.T) {
	f := withWork(t, 0)
	f.leaderOnly()
	f.reconfigure(func(o *Options) { o.Members = 3 })
	known := waiters{}
	inbox := f.pull("ORDERS", "work", "5")
	f.send(wire.NextPrefix+"ORDERS.work", inbox, "", "5")
	f.run()
	known.follow(f.door, true)
	known.want(t, "before the hand-over", waiters{inbox: 2})
	f.door.Handover()
	known.follow(f.door, true)
	known.want(t, "while nobody else leads", waiters{inbox: 2})
	f.door.Yield()
	f.want(inbox, "<409 Leadership Change>")
	known.follow(f.door, true)
	known.want(t, "once they are told", waiters{})
}

func TestRefusedProposals(t *testing.T) {
	f := withWork(t, 2)
	f.leaderOnly()
	f.node.refuse = errors.New("not the leader")
	inbox := f.inbox()
	f.send("orders.a", inbox, "", "x")
	f.run()
	if got := f.take(inbox); len(got) != 0 {
		t.Errorf("a publish that may not be stored was answered: %q", got)
	}
	if got := f.refusal("STREAM.CREATE.NEW", server.StreamConfig{Name: "NEW", Storage: server.FileStorage}); got.ErrCode != uint16(server.JSClusterNotAvailErr) {
		t.Errorf("got %v", got)
	}
	f.pull("ORDERS", "work", "1")
	f.node.refuse = nil
	f.want(f.pull("ORDERS", "work", "1"), "00000002")
}

// The next leader goes on with a purge that was half done, and leaves what came since.
func TestLargePurgesOutliveTheirLeader(t *testing.T) {
	f, inbox := purgeMany(t, api.PurgeStep+10, `{"filter":"orders.a"}`, func(f *fixture) { f.leaderOnly() })
	f.door.Handover()
	f.send("orders.a", "", "", "new")
	f.run()
	f.door.Yield()
	f.flush()
	f.want(inbox, "")
	f.lead()
	for i := range f.node.forward {
		f.door.Forwarded(&f.node.forward[i])
	}
	f.run()
	f.want(inbox, `{"type":"io.nats.jetstream.api.v1.stream_purge_response","success":true,"purged":10}`)
	if left := f.machine.Stream("ORDERS").State().Msgs; left != 1 {
		t.Errorf("%d messages left", left)
	}
}

// What is to be kept nobody knows any more who did not begin to count.
func TestAPurgeThatKeepsSomeEndsWithItsLeader(t *testing.T) {
	f, inbox := purgeMany(t, api.PurgeStep+10, `{"keep":5}`, func(f *fixture) { f.leaderOnly() })
	f.door.Handover()
	f.run()
	if answers := f.take(inbox); len(answers) != 1 || !strings.Contains(answers[0].payload, "10008") {
		t.Errorf("answered %q", answers)
	}
}

// succeed ends a hand-over: a new door leads, and gets what the one before forwards.
func (f *fixture) succeed() {
	f.door.Yield()
	f.flush()
	f.replaceLeader()
	for i := range f.node.forward {
		f.door.Forwarded(&f.node.forward[i])
	}
	f.node.forward = nil
}

func TestFollowersSubscribeToDirectReads(t *testing.T) {
	leader := withPlaces(t)
	f := leader.follower()
	f.leaderOnly()
	f.follow()
	subscribed := func(name string) bool {
		return f.bus.subscriptions["$JS.API.DIRECT.GET."+name+" _sys_"] == 1 && f.bus.subscriptions["$JS.API.DIRECT.GET."+name+".> _sys_"] == 1
	}
	if got := f.ask(wire.DirectPrefix+"PLACES.place.1", "", ""); got.status() != "503" {
		t.Errorf("before it is open: %q", got.header)
	}
	f.door.OpenDirect()
	f.flush()
	if subscribed("PLACES") {
		t.Error("subscribed before it is known to be up to date")
	}
	f.run()
	if !subscribed("PLACES") {
		t.Fatalf("subscribed to %v", f.bus.subscriptions)
	}
	if got := f.ask(wire.DirectPrefix+"PLACES.place.1", "", ""); got.payload != "11" || got.value(server.JSSequence) != "12" {
		t.Errorf("got %+v", got)
	}

	leader.createStream(server.StreamConfig{Name: "MORE", AllowDirect: true})
	leader.createStream(server.StreamConfig{Name: "INDIRECT"})
	config := server.StreamConfig{Name: "PLACES", Subjects: []string{"place.*"}, Storage: server.FileStorage}
	body, _ := json.Marshal(&config)
	call[server.JSApiStreamUpdateResponse](leader, "STREAM.UPDATE.PLACES", string(body))
	f.node.entries = leader.node.entries
	f.catchUp()
	if !subscribed("MORE") || subscribed("INDIRECT") || subscribed("PLACES") {
		t.Errorf("subscribed to %v", f.bus.subscriptions)
	}
	f.door.LeaveDirect()
	if subscribed("MORE") {
		t.Errorf("subscribed to %v", f.bus.subscriptions)
	}
	leader.publish("MORE", "m")
	f.node.entries = leader.node.entries
	f.catchUp()
	if got := f.ask(wire.DirectPrefix+"MORE", "", `{"seq":1}`); got.payload != "m" {
		t.Errorf("a late request: %+v", got)
	}
}

func TestDirectReadsAreDroppedWithoutAnOrigin(t *testing.T) {
	f := withPlaces(t).follower()
	f.leaderOnly()
	f.follow()
	failBarriers(f, "<429 Busy, Try Again>")
}

func TestTransfersEndWithAHandover(t *testing.T) {
	f := withOrigin(t)
	f.leaderOnly()
	endTransfers(f, func(f *fixture) { f.door.Handover() })
}
