package handoff

import (
	"testing"

	"holdfast/protocol"
)

func TestLeaderWaitsOnlyForAPossibleSuccessor(t *testing.T) {
	// One letter for each other voter: running, stopping or dead.
	for others, want := range map[string]bool{
		"": false, "r": true, "s": false, "d": false,
		"rr": true, "rd": true, "rs": false, "ss": false, "sd": false, "dd": false,
		"rrrs": true, "rrdd": true, "rrss": false, "rrsd": false, "rddd": false,
	} {
		var stopping stoppingMembers
		voters, dead := protocol.NewConfiguration(protocol.Voter{Name: "leader"}), map[string]bool{}
		for i, state := range others {
			name := string(rune('a' + i))
			voters, dead[name] = voters.With(protocol.Voter{Name: name}), state == 'd'
			if stopping.add(name); state != 's' {
				stopping.remove(name) // it has restarted or died since
			}
		}
		if got := stopping.leavesSuccessor("leader", voters, func(name string) bool { return !dead[name] }); got != want {
			t.Errorf("others %q: waits %v, want %v", others, got, want)
		}
	}
}
