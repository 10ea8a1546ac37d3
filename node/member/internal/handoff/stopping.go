package handoff

import (
	"slices"

	"holdfast/protocol"
)

// stoppingMembers are the linked members that have announced a planned stop. A member leaves the
// list with its link, so its next process starts without the mark.
type stoppingMembers []string

func (s *stoppingMembers) add(name string) {
	if s.lacks(name) {
		*s = append(*s, name)
	}
}

func (s *stoppingMembers) remove(name string) {
	*s = slices.DeleteFunc(*s, func(other string) bool { return other == name })
}

func (s *stoppingMembers) lacks(name string) bool { return !slices.Contains(*s, name) }

// leavesSuccessor reports whether the stopping leader self has a successor to wait for: a
// reachable voter that is not stopping and that a majority can elect.
//
// When the leader alone stops, its own vote counts, because a missing member may be back in a
// moment. When other voters stop with it, those that stay must be a majority by themselves.
// Otherwise the operator is shutting the cluster down, and a successor could not serve.
func (s *stoppingMembers) leavesSuccessor(self string, voters protocol.Configuration, reachable func(name string) bool) bool {
	staying, ownVote := 0, 1
	for _, voter := range voters.Voters {
		switch {
		case voter.Name == self:
		case !s.lacks(voter.Name):
			ownVote = 0
		case reachable(voter.Name):
			staying++
		}
	}
	return staying > 0 && staying+ownVote >= voters.Majority()
}
