package stan

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/stan.go/pb"

	"holdfast/node/internal/frontend"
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
		r.server.Origin().Refuse(&frontend.Message{Subject: []byte("_STAN.pub.id.x"), Payload: publishRequest("orders", "3")}, why)
		r.server.Origin().Refuse(&frontend.Message{Subject: []byte("_STAN.sub.id"), Payload: subscription("orders", nil)}, why)
	}
	expect(t, "refusals", counts, refusalCounts{invalid: 1, busy: 1, leaderless: 1})
}

// slowOrigins are members that have yet to subscribe to the subjects of new streams.
type slowOrigins struct {
	frontend.Origins // the methods that need a ticket
	waiting          []func()
}

func (o *slowOrigins) AfterSubscriptions(done func()) bool {
	o.waiting = append(o.waiting, done)
	return true
}

// A client may send a plain message to the stream of a channel as soon as it has its first PubAck.
func TestANewChannelWaitsUntilAllMembersListen(t *testing.T) {
	r := newRig(t, nil)
	r.connect("c")
	var origins slowOrigins
	r.server.Queue.Requests().Connect(&origins)
	r.handle("_STAN.pub.id.x", "reply", publishRequest("orders", "1"))
	r.settle()
	expect(t, "PubAcks before the members listen", len(r.take("reply")), 0)
	for _, done := range origins.waiting {
		done()
	}
	r.settle()
	var ack pb.PubAck
	r.response("reply", &ack)
	expect(t, "error", ack.Error, "")
}
