package stan

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"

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
