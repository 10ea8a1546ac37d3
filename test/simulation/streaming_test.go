package simulation

import (
	"fmt"
	"testing"

	"github.com/nats-io/stan.go/pb"

	"holdfast/node/machine"
	"holdfast/test/tier"
)

func TestStreamingClientsOutliveFaults(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	for _, seed := range []uint64{105, 110, 120} {
		c.run(seed)
	}
	if c.seen["message of NATS Streaming was acknowledged"] == 0 {
		t.Error("no message of NATS Streaming was acknowledged")
	}
}

// A client of NATS Streaming never repeats a request. So at whichever instant the leader fails, each
// request at another member gets its response, and takes effect once.
func TestStreamingRequestsAreAnsweredWheneverTheLeaderFails(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for name, fail := range map[string]func(w *world, leader *host){
		"machine lost": func(w *world, h *host) { w.blockFor(h, w.waysOf(h), second, func() {}); h.crash(); h.restart(second) },
		"cut off":      func(w *world, h *host) { w.blockFor(h, w.waysOf(h), 1500*millisecond, func() {}) },
		"stopped":      func(_ *world, h *host) { h.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			w := calmWorld(t, 1, func(p *plan) { p.publishers, p.streaming = 0, true })
			defer reportViolation(t)
			w.nats.routeDelay = 3 * millisecond // the mesh is quicker
			w.runUntil(3*second, nil)
			for delay := millisecond; delay <= 6*millisecond; delay += millisecond {
				leader := w.leader().host
				c := &stanCaller{t: t, client: w.newClient(w.hosts[(leader.number+1)%len(w.hosts)]), name: fmt.Sprint("after-", delay/millisecond, "ms")}
				c.sendEveryRequest(func() {
					w.runUntil(w.now+delay, nil)
					fail(w, leader)
				})
			}
		})
	}
}

// stanCaller sends single requests of NATS Streaming.
type stanCaller struct {
	t       *testing.T
	client  *client
	name    string
	waiting map[string]bool // by subject
}

// send sends a request whose response must have no error.
func (c *stanCaller) send(subject string, message, response protobuf, failure *string) {
	payload, _ := message.Marshal()
	c.waiting[subject] = true
	c.client.ask(&request{subject: subject, payload: payload, answer: func(m *outgoing) bool {
		if m == nil || m.status() != "" || response.Unmarshal(m.payload) != nil || *failure != "" {
			c.t.Errorf("%s: the response to %s is %v %s", c.name, subject, m, *failure)
		}
		delete(c.waiting, subject)
		return true
	}}, 2*second)
}

func (c *stanCaller) wait() {
	w := c.client.world
	w.runUntil(w.now+3*second, func() bool { return len(c.waiting) == 0 })
}

func (c *stanCaller) connect(id string) {
	var response pb.ConnectResponse
	c.send("_STAN.discover.id", &pb.ConnectRequest{ClientID: id, ConnID: []byte(id), HeartbeatInbox: c.client.listen(func(*outgoing) {})}, &response, &response.Error)
}

func (c *stanCaller) subscribe() *pb.SubscriptionResponse {
	var response pb.SubscriptionResponse
	c.send("_STAN.sub.id", &pb.SubscriptionRequest{
		ClientID: c.name, Subject: "ch", Inbox: c.client.listen(func(*outgoing) {}), MaxInFlight: 1, AckWaitInSecs: 30,
	}, &response, &response.Error)
	return &response
}

// sendEveryRequest sends one request of each kind at once, calls meanwhile, and checks their effects.
func (c *stanCaller) sendEveryRequest(meanwhile func()) {
	w := c.client.world
	c.waiting = map[string]bool{}
	w.runUntil(w.now+second, func() bool { return c.client.host != nil })
	for _, id := range []string{c.name, c.name + "-old"} {
		c.connect(id)
		c.wait()
	}
	old := c.subscribe()
	c.wait()
	channel := func() *machine.StanChannel {
		return w.leader().member.Machine().Account("").Streaming().Channel([]byte("ch"))
	}
	before := channel().Extent().Msgs

	var left pb.SubscriptionResponse
	var closed pb.CloseResponse
	var ack pb.PubAck
	c.connect(c.name + "-new")
	subscribed := c.subscribe()
	c.send("_STAN.unsub.id", &pb.UnsubscribeRequest{ClientID: c.name, Subject: "ch", Inbox: old.AckInbox}, &left, &left.Error)
	c.send("_STAN.close.id", &pb.CloseRequest{ClientID: c.name + "-old"}, &closed, &closed.Error)
	c.send("_STAN.pub.id.ch", &pb.PubMsg{ClientID: c.name, Guid: "guid", Subject: "ch"}, &ack, &ack.Error)
	meanwhile()
	w.runUntil(w.now+2100*millisecond, nil)

	if subscriptions, messages := channel().SubscriptionCount(), channel().Extent().Msgs-before; subscriptions != 1 || messages != 1 {
		c.t.Errorf("%s: the channel has %d subscriptions and %d new messages, want one of each", c.name, subscriptions, messages)
	}
	c.send("_STAN.unsub.id", &pb.UnsubscribeRequest{ClientID: c.name, Subject: "ch", Inbox: subscribed.AckInbox}, &left, &left.Error)
	c.wait()
}
