package simulation

import (
	"strings"
	"testing"

	"holdfast/node/machine"
	"holdfast/test/tier"
)

func TestOrderPerKeyOutlivesFaults(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	for _, seed := range []uint64{206, 213, 220, 227} {
		c.run(seed)
	}
	if c.seen["message waited for a key that is not stuck"] == 0 {
		t.Error("only the stuck key was blocked")
	}
}

// Each entry inspects one message, and the leader fails before a key's next message is found.
func TestASearchForKeysSurvivesEveryChangeOfLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	failLeaderWhen(t, func(p *plan) { p.orders, p.settleWork = true, 1 }, func(m *machine.Machine) bool {
		c := m.Consumer(ordersName, workerName)
		return c != nil && c.Searching()
	})
}

func TestCheckersSeeAKeyOutOfOrder(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const seed = 206
	for mutation, text := range map[Mutation]string{KeysIgnored: "the oldest of their keys", DelaysAcked: "last finished step"} {
		if r := Run(Options{Seed: seed, Folder: folder(t, seed), Mutation: mutation}); r.Err == nil || !strings.Contains(r.Err.Error(), text) {
			t.Errorf("the checkers saw %v, want %q", r.Err, text)
		}
	}
}
