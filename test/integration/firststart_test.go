package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/test/tier"
)

// A healthy first start logs at most ten lines on each node and no warning, also when the
// members do not start at the same moment. The lines still say who leads and who votes.
func TestHealthyFirstStartLogsAtMostTenLines(t *testing.T) {
	tier.Long(t)
	requireHoldfast(t)
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d nodes", size), func(t *testing.T) {
			c := newCluster(t, size)
			for _, n := range c.nodes {
				n.start(t)
				// The node dials the members that have not started yet.
				eventually(t, readyLimit, n.name+" has no status", func() error {
					_, err := n.status()
					return err
				})
			}
			leader := c.waitFormed(t)
			time.Sleep(time.Second) // lines that follow the formation count too
			for _, n := range c.nodes {
				log := n.logSince(t, 0)
				lines := strings.Split(strings.TrimSpace(log), "\n")[1:] // the harness writes the first line
				notInfo := func(line string) bool { return !strings.Contains(line, " level=INFO ") }
				if len(lines) > 10 || slices.ContainsFunc(lines, notInfo) {
					t.Errorf("%s logged %d lines, want at most 10, all at level INFO:\n%s", n.name, len(lines), log)
				}
				wanted := []string{"snapshot received", "following a leader", "voters changed: this node is now a voter"}
				if n == leader {
					wanted = []string{"epoch 1 founded from", "elected leader"}
				}
				for _, text := range wanted {
					if !strings.Contains(log, text) {
						t.Errorf("%s did not log %q:\n%s", n.name, text, log)
					}
				}
			}
		})
	}
}
