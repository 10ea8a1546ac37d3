package integration

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

// The origin has interest retention, so both copies read it through consumers, as they would from another cluster.
func TestCopiesContinueUnderBothReleasesAndThenTrackTheirOrigin(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	r := startPreviousRelease(t)
	n1, n2, n3 := r.nodes[0], r.nodes[1], r.nodes[2]
	upgrade := func(n *node) {
		n.stop(t)
		n.program = program
		n.start(t)
		r.waitFormed(t)
	}
	upgrade(n1)
	c := newClient(t, n1)
	origin := jetstream.StreamConfig{Name: "O", Subjects: []string{"o"}, Retention: jetstream.InterestPolicy, Replicas: 3}
	c.consumer(c.create(origin), jetstream.ConsumerConfig{Durable: "keeps"})
	c.create(jetstream.StreamConfig{Name: "M", Subjects: []string{}, Mirror: &jetstream.StreamSource{Name: "O"}})
	c.create(jetstream.StreamConfig{Name: "S", Sources: []*jetstream.StreamSource{{Name: "O"}}})
	copyUnder := func(leader *node) {
		r.handTo(t, leader, "O")
		count := fmt.Sprintf(`"messages":%d,`, newClient(t, leader).mustPublish("o", leader.name).Sequence)
		c.awaitInfo("M", count)
		c.awaitInfo("S", count)
	}
	copyUnder(n1)
	copyUnder(n2)
	upgrade(n2)
	upgrade(n3)
	r.waitFormed(t).run(t, 0, "upgrade", "--finalize", "--yes")
	copyUnder(r.others(r.waitFormed(t))[0])

	do(t, c.js.DeleteStream(t.Context(), "O"))
	newClient(t, n1).create(origin)
	r.handTo(t, r.others(r.waitFormed(t))[0], "O") // the next leader asks for its consumers at once
	c.awaitInfo("M", "the origin was recreated")
	c.awaitInfo("M", `"messages":3,`)
}

// awaitInfo waits until the JSON of a stream's info contains a text.
func (c *client) awaitInfo(stream, text string) {
	c.t.Helper()
	eventually(c.t, readyLimit, stream+" lacks "+text, func() error {
		m, err := c.nc.Request("$JS.API.STREAM.INFO."+stream, nil, callLimit)
		if err == nil && !strings.Contains(string(m.Data), text) {
			return fmt.Errorf("its info is %s", m.Data)
		}
		return err
	})
}
