package recall

import (
	"slices"
	"testing"

	"holdfast/internal/feature"
	"holdfast/node/internal/serving/frontend"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
)

// mixedPeers are the member "new" of this release and the member "old" of release 0.3.
type mixedPeers struct {
	frame.Transport
	frames map[string][]byte
}

func (p mixedPeers) Send(to string, _ byte, body []byte, _ ...[]byte) bool {
	p.frames[to] = body
	return true
}

func (mixedPeers) MaxLevel() int { return feature.PullDemands }

func (mixedPeers) LevelOf(name string) int {
	return map[string]int{"old": 3, "new": feature.PullDemands}[name]
}

func TestOnlyMembersOfTheNewReleaseGetTheDemands(t *testing.T) {
	peers := mixedPeers{frames: map[string][]byte{}}
	leader := New(&frame.Peers{Transport: peers, Self: "leader", Members: []string{"old", "leader", "new"}}, peers, new(tick.Counter), nil, 1)
	leader.Lead(1)
	ended := frontend.Demand{Messages: 500, Bytes: 1000, Heartbeats: 1}
	leader.addChange("inbox", ended, true)
	leader.addChange("inbox", frontend.Demand{Messages: 250, Bytes: 10, Heartbeats: 1}, true)
	leader.addChange("inbox", frontend.Demand{Messages: 1}, true)
	leader.addChange("inbox", ended, false)
	leader.broadcast(&pullsReport{term: 1, whole: true, changes: leader.changes})
	for name, want := range map[string]frontend.Demand{"old": {}, "new": {Messages: 251, Bytes: 10, Heartbeats: 1}} {
		report, err := decodePulls(peers.frames[name])
		if err != nil || report.demands != (name == "new") {
			t.Fatalf("%s got %+v, %v", name, report, err)
		}
		successor := pulls{share: maxPullsBytes}
		successor.heard("leader", &report, false, 0)
		successor.succeed(name, 2, 0)
		if got := successor.due(true, recallTicks); !slices.Equal(got, []waiting{{inbox{"", "inbox"}, 2, want}}) {
			t.Errorf("%s recalls %+v, want the demand %+v", name, got, want)
		}
	}
}
