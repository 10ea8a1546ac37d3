package simulation

import (
	"testing"

	"holdfast/node/machine"
	"holdfast/test/tier"
)

func TestEachTaskHasOneResultDespiteFaults(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	for _, seed := range []uint64{1013, 1024} {
		c.run(seed)
	}
	if c.seen["result came second"] == 0 {
		t.Error("no result came second")
	}
}

// The leader fails while a worker has a task.
func TestResultsSurviveEveryChangeOfLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	failLeaderWhen(t, func(p *plan) { p.stage = true }, func(m *machine.Machine) bool {
		c := m.Consumer(tasksName, workerName)
		if c == nil {
			return false
		}
		_, isInFlight := c.Unanswered(c.LastGiven())
		return isInFlight
	})
}
