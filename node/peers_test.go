package node

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"holdfast/test/wait"
)

// awaitProbe waits until probe returns nil.
func awaitProbe(t testing.TB, probe func() error) {
	t.Helper()
	wait.For(t, 30*time.Second, "the probe fails", probe)
}

// The member that dies is the leader, so the next leader never gets an acknowledgement from it.
func TestEveryNodeShowsEachMembersVersionRoleAndLag(t *testing.T) {
	before := Version
	Version = "v1.2.3"
	t.Cleanup(func() { Version = before })
	nodes := startThree(t)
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
	await := func(nodes []*Node, fits func(*Status, MemberStatus) bool) {
		t.Helper()
		awaitProbe(t, func() error {
			for _, n := range nodes {
				s := n.Status()
				for _, m := range s.Members {
					if m.Lag == nil || m.Version != Version || !fits(s, m) {
						return fmt.Errorf("%s shows %+v", s.Name, m)
					}
				}
			}
			return nil
		})
	}
	await(nodes, func(s *Status, m MemberStatus) bool {
		report, _ := nodes[0].observer.Beacon().Of(m.Name)
		shared := m.Name == "n1" || report.Commit == s.Commit
		return shared && *m.Lag == 0 && m.Role == map[bool]string{true: "leader", false: "follower"}[m.Name == s.Leader]
	})

	first := nodes[0].Status()
	at := slices.IndexFunc(nodes, func(n *Node) bool { return n.config.Name == first.Leader })
	nodes[at].Kill()
	others := slices.Delete(slices.Clone(nodes), at, at+1)
	awaitProbe(t, func() error {
		if s := others[0].Status(); !s.Serving || s.Leader == first.Leader {
			return fmt.Errorf("the leader is %q", s.Leader)
		}
		return nil
	})
	publish(dial(t, others[0]), 10)
	await(others, func(s *Status, m MemberStatus) bool {
		if m.Name == first.Leader {
			return m.Role == "" && *m.Lag >= 10 && *m.Lag < 50
		}
		return *m.Lag == 0
	})
}
