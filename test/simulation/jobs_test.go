package simulation

import (
	"strings"
	"testing"

	"holdfast/node/machine"
	"holdfast/test/tier"
)

func TestDeadLettersOutliveFaults(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	for _, seed := range []uint64{127, 134, 141, 148} {
		c.run(seed)
	}
	for _, what := range []string{"waited for its target", "was stored after its last delivery", "was stored after a termination"} {
		if c.seen["dead letter "+what] == 0 {
			t.Errorf("no dead letter %s", what)
		}
	}
}

func TestCheckerSeesAJobThatLeavesWithoutACopy(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const seed = 134
	if r := Run(Options{Seed: seed, Folder: folder(t, seed), Mutation: TermsAcked}); r.Err == nil || !strings.Contains(r.Err.Error(), "no dead letter") {
		t.Errorf("the checkers saw %v", r.Err)
	}
}

// The leader fails after a letter is committed, and before its copy is.
func TestDeadLettersSurviveEveryChangeOfLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	failLeaderWhen(t, func(p *plan) { p.jobs = true }, func(m *machine.Machine) bool {
		c := m.Consumer(jobsName, workerName)
		return c != nil && c.DeadLetters().Waiting > 0 && c.DeadLetters().Obstacle == ""
	})
}
