package node_test

import (
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"holdfast/node"
	"holdfast/test/servers"
	"holdfast/test/servers/inprocess"
	"holdfast/test/wait"
)

// One node applies a publish differently, and then the cluster is idle. The operator sees the
// alarm in the status and the metrics of every node.
func TestDivergenceIsAnAlarmOnEveryNode(t *testing.T) {
	t.Parallel()
	nodes := inprocess.StartCluster(t, servers.Cluster{}, 3)
	js, odd := dial(t, nodes[0]), nodes[1]
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, servers.Timeout, "n2 has the stream", func() bool { return odd.Status().Streams == 1 })
	if err := odd.OnLoop(func(l node.Loop) { l.Member().Machine().Stream("S").Config().MaxMsgs = 1 }); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := js.Publish("s", nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		wait.Until(t, servers.Timeout, n.Name()+" blames n2", func() bool {
			return strings.Contains(strings.Join(n.Status().Alarms, "\n"), "the state of n2 differs from that of the majority (n1, n3)")
		})
		if _, _, metrics := browse(t, n.MonitorURL(), "/metrics"); strings.Contains(metrics, "holdfast_alarms 0\n") || !strings.Contains(metrics, "holdfast_alarms ") {
			t.Errorf("the metrics of %s count no alarm:\n%s", n.Name(), metrics)
		}
	}
}
