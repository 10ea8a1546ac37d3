package node

import (
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// One node applies a publish differently, and then the cluster is idle. The operator sees the
// alarm in the status and the metrics of every node.
func TestDivergenceIsAnAlarmOnEveryNode(t *testing.T) {
	nodes := startThree(t)
	js, odd := dial(t, nodes[0]), nodes[1]
	if _, err := js.AddStream(&nats.StreamConfig{Name: "S", Subjects: []string{"s"}}); err != nil {
		t.Fatal(err)
	}
	limit := time.Now().Add(20 * time.Second)
	await := func(what string, holds func() bool) {
		t.Helper()
		for ; !holds(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(limit) {
				t.Fatalf("timeout: %s", what)
			}
		}
	}
	await("n2 has the stream", func() bool { return odd.Status().Streams == 1 })
	if err := odd.call(func() { odd.member.Machine().Stream("S").Config().MaxMsgs = 1 }); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := js.Publish("s", nil); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		await(n.config.Name+" blames n2", func() bool {
			return strings.Contains(strings.Join(n.Status().Alarms, "\n"), "the state of n2 differs from that of the majority (n1, n3)")
		})
		if _, _, metrics := browse(t, "http://"+n.monitor.Addr().String(), "/metrics"); strings.Contains(metrics, "holdfast_alarms 0\n") || !strings.Contains(metrics, "holdfast_alarms ") {
			t.Errorf("the metrics of %s count no alarm:\n%s", n.config.Name, metrics)
		}
	}
}
