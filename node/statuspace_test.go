package node

import "testing"

func TestOnlyAChangeAtAnUnloadedNodeGetsAStatusAtOnce(t *testing.T) {
	var p statusPace
	// statuses counts those of ten seconds.
	statuses := func(ticksInTurn int, resting bool, commitsInTurn uint64) (count int) {
		for range 500 / ticksInTurn {
			if p.due(ticksInTurn, resting, p.commit+commitsInTurn) {
				count, p.ticks = count+1, 0
			}
		}
		return count
	}
	for _, c := range []struct {
		name      string
		got, want int
	}{
		{"resting", statuses(10, true, 0), 12},
		{"resting, with commits", statuses(10, true, 1), 50},
		{"a light load", statuses(1, false, 1), 500},
		{"loaded", statuses(1, false, loadedCommits), 119},
		{"awake after that", statuses(1, false, 0), 100},
	} {
		if c.got != c.want {
			t.Errorf("%s: %d statuses, want %d", c.name, c.got, c.want)
		}
	}
	for _, m := range []*mail{{calls: make([]func(), 1)}, {frames: []frame{{link: &linkEvent{}}}}} {
		p = statusPace{}
		p.note(m)
		if first, second := p.due(1, false, 0), p.due(1, false, 0); !first || second {
			t.Errorf("after %+v, the next two ticks get a status: %t and %t", m, first, second)
		}
	}
}
