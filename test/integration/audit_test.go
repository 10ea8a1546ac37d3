package integration

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"holdfast/test/tier"
)

func TestAStreamRecordsTheDirectReadsOfEveryNodeOnce(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := startCluster(t, 3)
	owner := newClient(t, c.waitReady(t))
	owner.create(jetstream.StreamConfig{Name: "DATA", Subjects: []string{"data"}, AllowDirect: true})
	audit := owner.create(jetstream.StreamConfig{Name: "AUDIT", Subjects: []string{"$JS.API.DIRECT.GET.>"}, NoAck: true})
	owner.mustPublish("data", "value")
	c.waitStored(t)
	const readsPerNode = 5
	for _, n := range c.nodes {
		nc := n.connect(t)
		for range readsPerNode {
			m, err := nc.Request("$JS.API.DIRECT.GET.DATA.data", nil, callLimit)
			must(t, err)
			check(t, "the value at "+n.name, string(m.Data), "value")
		}
	}
	eventually(t, readyLimit, "reads are missing", func() error {
		if recorded := owner.info(audit).State.Msgs; recorded < readsPerNode*3 {
			return fmt.Errorf("%d are recorded", recorded)
		}
		return nil
	})
	check(t, "the recorded reads", owner.info(audit).State.Msgs, readsPerNode*3)
}
