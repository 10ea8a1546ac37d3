package node_test

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
)

// The member that dies is the leader, so the next leader never gets an acknowledgement from it.
func TestEveryNodeShowsEachMembersVersionRoleAndLag(t *testing.T) {
	t.Parallel()
	nodes := inprocess.StartCluster(t, servers.Cluster{}, 3)
	js := dial(t, nodes[0])
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	publish := func(js nats.JetStreamContext, count int) {
		for range count {
			if _, err := js.Publish("s", nil, nats.RetryAttempts(40)); err != nil {
				t.Fatal(err)
			}
		}
	}
	publish(js, 50)
	await := func(nodes inprocess.Cluster, fits func(*node.Status, node.MemberStatus) bool) {
		t.Helper()
		awaitProbe(t, func() error {
			for _, n := range nodes {
				s := n.Status()
				for _, m := range s.Members {
					if m.Lag == nil || m.Version != node.Version || !fits(s, m) {
						return fmt.Errorf("%s shows %+v", s.Name, m)
					}
				}
			}
			return nil
		})
	}
	await(nodes, func(s *node.Status, m node.MemberStatus) bool {
		report, _ := nodes[0].Observer().Beacon().Of(m.Name)
		shared := m.Name == "n1" || report.Commit == s.Commit
		return shared && *m.Lag == 0 && m.Role == map[bool]string{true: "leader", false: "follower"}[m.Name == s.Leader]
	})

	first := nodes.Leader()
	first.Kill()
	others := nodes.Without(first)
	awaitProbe(t, func() error {
		if s := others[0].Status(); !s.Serving || s.Leader == first.Name() {
			return fmt.Errorf("the leader is %q", s.Leader)
		}
		return nil
	})
	publish(dial(t, others[0]), 10)
	await(others, func(s *node.Status, m node.MemberStatus) bool {
		if m.Name == first.Name() {
			return m.Role == "" && *m.Lag >= 10 && *m.Lag < 50
		}
		return *m.Lag == 0
	})
}
