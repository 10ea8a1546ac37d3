package forward

import "testing"

// The origin does not acknowledge the leader's reports for a while, as when it is frozen.
func TestAPubAckGoesThroughTheOriginBehindManyLargeResponses(t *testing.T) {
	c := newCluster(t)
	a, b := c.lead("a", 1, 0), c.nodes["b"]
	b.send("s", 1, "read", "publish")
	c.run()
	for a.leader.Respond(a.tickets[0], nil, make([]byte, largeResponseBytes)) {
	}
	a.answer()
	c.run()
	expect(t, "the last response", b.responses[len(b.responses)-1:], "publish ok")
}
