package stan

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/stan.go/pb"

	"holdfast/internal/stan/stanmap"
	"holdfast/node/serving/frontend"
)

type refusalCounts struct{ invalid, busy, leaderless int }

func (c *refusalCounts) Rejected(*server.ApiError) { c.invalid++ }

func (c *refusalCounts) Refused(why frontend.Shortage) {
	switch why {
	case frontend.OfQueue:
		c.busy++
	case frontend.OfLeader:
		c.leaderless++
	}
}

func TestRefusedPublishesAreCounted(t *testing.T) {
	r := newRig(t, nil)
	var counts refusalCounts
	r.server.Queue.CountRefusals(&counts)
	r.connect("c")
	expect(t, "a valid publish", r.publish("orders", "1"), "")
	expect(t, "a publish to a wildcard", r.publish("orders.*", "2"), errInvalidPublish)
	for _, why := range []frontend.Refusal{frontend.Busy, frontend.NoLeader, frontend.InDoubt, frontend.Stopping} {
		r.server.Origin().Refuse(&frontend.Message{Subject: []byte("_STAN.pub.id.orders"), Payload: publishRequest("orders", "3")}, why)
		r.server.Origin().Refuse(&frontend.Message{Subject: []byte("_STAN.sub.id"), Payload: subscription("orders", nil)}, why)
	}
	expect(t, "refusals", counts, refusalCounts{invalid: 1, busy: 1, leaderless: 1})
}

// A client may send a plain message to the stream of a channel as soon as it has its first PubAck. The
// channel must not expire meanwhile, or it would be opened again and again.
func TestANewChannelWaitsUntilAllMembersListen(t *testing.T) {
	r := newRig(t, func(s *stanmap.Settings) { s.Limits.MaxInactivity = 50 * time.Millisecond })
	r.connect("c")
	origins := r.connectOrigins()
	r.handle("_STAN.pub.id.orders", "reply", publishRequest("orders", "1"))
	r.pass(150 * time.Millisecond)
	expect(t, "PubAcks before the members listen", len(r.take("reply")), 0)
	for _, done := range origins.waiting {
		done()
	}
	r.settle()
	var ack pb.PubAck
	r.response("reply", &ack)
	expect(t, "error", ack.Error, "")
}
