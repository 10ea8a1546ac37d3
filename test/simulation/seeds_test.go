package simulation

import (
	"testing"

	"holdfast/test/tier"
)

// What hunts have found, by the seed and what went wrong under it before.
var found = []struct {
	seed uint64
	what string
}{
	{603697535016, "a copy that was given up was begun again although the store had caught up"},
	{603697535028, "an offer to the process before made a store that had just caught up copy everything again"},
	{928586754309, "a report that waited for a process which was held up set its clock back"},
	{975328839128, "a message that could not be read was said not to be there"},
	{907143000007, "a message whose removal a founding had lost counted as removed"},
	{70179350008, "a leader told an older state of a follower's disk that it had what was committed"},
	{121293454137, "a limit of each subject that was lowered, and not yet kept, counted as broken"},
	{935243881145, "frames overtook those that a blockade had held up, which no real link allows"},
	{537126316110, "a follower accepted a catch-up that an append in flight had made needless"},
}

func TestSeedsThatFoundSomething(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	c := newCampaign(t)
	for _, f := range found {
		c.run(f.seed)
	}
}
