package stan

import (
	"bytes"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/stan.go/pb"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
	"holdfast/protocol"
)

// rig is a Server that leads, with a log that commits at once and a bus that records.
type rig struct {
	frontend.Node // the methods that the Server does not call
	t             testing.TB
	server        *Server
	machine       *machine.Machine
	results       machine.Results
	entries       [][]byte // the entry at index i is entries[i-1]
	now           int64
	corrupt       string // the data of the messages that wait for a repair

	sent     map[string][]frontend.Message // by subject; nil: nothing is recorded
	order    []string                      // the subjects of all sent messages
	gone     map[string]bool               // subjects without a subscriber
	pending  int
	identity string
	listens  map[string]bool // by subject
}

func newRig(t testing.TB, change func(*stanmap.Settings)) *rig {
	settings := stanmap.DefaultSettings()
	if settings.ClusterID = "id"; change != nil {
		change(&settings)
	}
	r := &rig{t: t, machine: machine.New(machine.Options{}), now: 1_700_000_000e9, sent: map[string][]frontend.Message{}, gone: map[string]bool{}}
	var first machine.Batch // it raises the level
	first.Reset(0)
	index, _ := r.Propose(first.Bytes())
	if err := r.machine.Apply(index, first.Bytes(), &r.results); err != nil {
		t.Fatal(err)
	}
	r.lead(&settings)
	return r
}

// lead replaces the Server, as a change of leader does.
func (r *rig) lead(settings *stanmap.Settings) {
	r.listens = map[string]bool{}
	r.server = New(Options{
		Identity: func() string { return r.identity },
		Settings: settings, Machine: r.machine, Node: r, Queue: &frontend.Queue{}, Bus: r, Logger: slog.New(slog.DiscardHandler), Traffic: &Traffic{},
	})
	r.server.Lead()
	r.settle()
}

func (r *rig) Now() int64                             { return r.now }
func (r *rig) Listen(subject, _ string, listens bool) { r.listens[subject] = listens }
func (r *rig) Subscribe(subject, _ string)            { r.listens[subject] = true }
func (r *rig) Unsubscribe(subject, _ string)          { r.listens[subject] = false }
func (r *rig) Interest(subject string) bool           { return !r.gone[subject] }
func (r *rig) Pending() int                           { return r.pending }

func (r *rig) Propose(data []byte) (uint64, error) {
	data[0] = protocol.MaxLevel
	r.entries = append(r.entries, data)
	return uint64(len(r.entries)), nil
}

func (r *rig) Read(dst []byte, at machine.Location) ([]byte, error) {
	raw := r.entries[at.Index-1][at.Offset : at.Offset+at.Size]
	if r.corrupt != "" && bytes.HasSuffix(raw, []byte(r.corrupt)) {
		return dst, frontend.ErrAwaitsRepair
	}
	return append(dst, raw...), nil
}

func (r *rig) Publish(subject, reply, _, payload []byte) {
	if r.sent != nil {
		r.order = append(r.order, string(subject))
		r.sent[string(subject)] = append(r.sent[string(subject)], frontend.Message{Reply: slices.Clone(reply), Payload: slices.Clone(payload)})
	}
}

// settle applies everything that the Server proposes within ten milliseconds.
func (r *rig) settle() {
	for idle := 0; idle < 2; idle++ {
		r.now += int64(frontend.AckLinger)
		r.server.Flush()
		for index := r.machine.Applied() + 1; index <= uint64(len(r.entries)); index++ {
			if err := r.machine.Apply(index, r.entries[index-1], &r.results); err != nil {
				r.t.Fatal(err)
			}
			for _, e := range r.results.Events {
				if e.Kind == machine.EventUnread {
					r.t.Fatalf("the machine cannot read %s", e.Text)
				}
			}
			r.server.Applied(index, &r.results)
			idle = 0
		}
	}
}

// pass lets time go by in ticks.
func (r *rig) pass(d time.Duration) {
	for end := r.now + int64(d); r.now < end; {
		r.server.Tick(r.now)
		r.settle()
	}
}

// origins are members that confirm subscriptions only when a test says so.
type origins struct {
	frontend.Origins // the methods that the tests do not reach
	waiting          []func()
	kept             int // messages that are not settled
}

func (r *rig) connectOrigins() *origins {
	o := &origins{}
	r.server.requests.Connect(o)
	return o
}

func (o *origins) Keep(frontend.Ticket)                { o.kept++ }
func (o *origins) Settle(_ frontend.Ticket, count int) { o.kept -= count }

func (o *origins) Intercept(_, _, _ []byte) bool { return false }

func (o *origins) AfterSubscriptions(done func()) bool {
	o.waiting = append(o.waiting, done)
	return true
}

type protobuf interface {
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

func (r *rig) handle(subject, reply string, payload []byte) {
	r.server.Handle(&frontend.Message{Subject: []byte(subject), Reply: []byte(reply), Payload: payload})
}

// take returns and forgets the messages that were sent to a subject.
func (r *rig) take(subject string) []frontend.Message {
	all := r.sent[subject]
	delete(r.sent, subject)
	return all
}

// response decodes the only message that was sent to a subject.
func (r *rig) response(subject string, into protobuf) {
	r.t.Helper()
	all := r.take(subject)
	if len(all) != 1 {
		r.t.Fatalf("%d messages were sent to %s, want 1", len(all), subject)
	}
	if err := into.Unmarshal(all[0].Payload); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) request(subject string, payload []byte, into protobuf) {
	r.t.Helper()
	r.handle(subject, "reply", payload)
	r.settle()
	r.response("reply", into)
}

func connectRequest(id, connID string) []byte {
	return encode(&pb.ConnectRequest{ClientID: id, ConnID: []byte(connID), HeartbeatInbox: "hb." + connID, Protocol: 1})
}

// connect connects a client whose connection ID is its ID.
func (r *rig) connect(id string) {
	r.t.Helper()
	var response pb.ConnectResponse
	r.request("_STAN.discover.id", connectRequest(id, id), &response)
	expect(r.t, "error of connect", response.Error, "")
}

func publishRequest(channel, data string) []byte {
	return encode(&pb.PubMsg{ClientID: "c", ConnID: []byte("c"), Guid: "guid", Subject: channel, Data: []byte(data)})
}

// publish publishes as the client "c", and returns the error.
func (r *rig) publish(channel, data string) string {
	r.t.Helper()
	var ack pb.PubAck
	r.request("_STAN.pub.id."+channel, publishRequest(channel, data), &ack)
	expect(r.t, "guid", ack.Guid, "guid")
	return ack.Error
}

// subscription returns a request of the client "c" for all messages of a channel, at the inbox "in".
func subscription(channel string, change func(*pb.SubscriptionRequest)) []byte {
	request := pb.SubscriptionRequest{ClientID: "c", Subject: channel, Inbox: "in", MaxInFlight: 1024, AckWaitInSecs: 30, StartPosition: pb.StartPosition_First}
	if change != nil {
		change(&request)
	}
	return encode(&request)
}

func (r *rig) subscribe(channel string, change func(*pb.SubscriptionRequest)) (ackInbox string) {
	r.t.Helper()
	var response pb.SubscriptionResponse
	r.request("_STAN.sub.id", subscription(channel, change), &response)
	expect(r.t, "error of subscribe", response.Error, "")
	return response.AckInbox
}

// delivered returns the data of the messages at the inbox "in", with a ' after a redelivery.
func (r *rig) delivered() (data string) {
	for _, m := range r.take("in") {
		var message pb.MsgProto
		if err := message.Unmarshal(m.Payload); err != nil {
			r.t.Fatal(err)
		}
		if data += string(message.Data); message.Redelivered {
			data += "'"
		}
	}
	return data
}

func expect[T comparable](t testing.TB, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s\n got  %v\n want %v", what, got, want)
	}
}

// encode uses the generated code of stan.go, which cannot fail for the protocol's plain fields.
func encode(message interface{ Marshal() ([]byte, error) }) []byte {
	data, _ := message.Marshal()
	return data
}
