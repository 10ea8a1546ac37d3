package simulation

import (
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine"
	"holdfast/test/tier"
)

// A member gets a stream that the others lack, as if it had applied an entry differently. While
// clients publish, every member raises the alarm. The alarm outlasts a restart of the member,
// whose checkpoint has the stream, and ends when the member is wiped.
func TestDivergenceRaisesAnAlarmUntilTheMemberIsWiped(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			w := calmWorld(t, 1, func(p *plan) { p.publishers, p.window = 1, 1 })
			defer reportViolation(t)
			w.runUntil(3*second, nil)
			odd := w.leader().host
			if role == "follower" {
				odd = w.hosts[(slices.Index(w.hosts, odd)+1)%len(w.hosts)]
			}
			await := func(what string, holds func(alarms []string) bool) {
				t.Helper()
				if !w.runUntil(w.now+10*second, func() bool {
					return !slices.ContainsFunc(w.hosts, func(h *host) bool { return h.process == nil || !holds(h.process.member.Divergences()) })
				}) {
					t.Fatalf("not every member %s", what)
				}
			}
			blamesOdd := func(alarms []string) bool {
				return len(alarms) == 1 && strings.Contains(alarms[0], "wipe "+odd.name+":")
			}

			w.checks.diverged = true
			var batch machine.Batch
			batch.Reset(0)
			batch.CreateStream(&server.StreamConfig{Name: "ODD", Storage: server.FileStorage})
			m := odd.process.member.Machine()
			index := m.Applied()
			m.Skip(index - 1)
			if err := m.Apply(index, batch.Bytes(), &machine.Results{}); err != nil {
				t.Fatal(err)
			}
			await("raises the alarm", blamesOdd)

			before := odd.process
			odd.stop()
			w.runUntil(w.now+10*second, func() bool { return odd.process != before })
			await("raises the alarm after the restart", blamesOdd)

			odd.crash()
			odd.wipe()
			odd.restart(millisecond)
			await("ends the alarm", func(alarms []string) bool { return len(alarms) == 0 })
			w.checks.diverged = false
			w.runUntil(w.now+12*second, nil)
			if odd.process.member.Machine().Applied() <= index {
				t.Errorf("%s has not caught up", odd.name)
			}
		})
	}
}
