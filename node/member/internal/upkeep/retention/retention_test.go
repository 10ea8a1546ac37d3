package retention

import (
	"math"
	"testing"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/node/member/internal/upkeep/space"
	"holdfast/protocol"
	"holdfast/replication"
)

func TestHoldsOfCopies(t *testing.T) {
	joined := &replication.Progress{Voter: protocol.Voter{Name: "n3", Store: 9}, Active: true, Replicating: true, Match: 100}
	var h holds
	h.sent("n3", 100, 0, 5)
	if h.snapshotBound(snapshotHoldTicks-1, 1) != 100 {
		t.Error("the end of the copy is not kept")
	}
	if h.snapshotBound(snapshotHoldTicks, 1) != math.MaxUint64 {
		t.Error("it is kept for ever")
	}
	h.sent("n3", 100, 0, 10*snapshotHoldTicks) // a large one
	if h.snapshotBound(10*snapshotHoldTicks-1, 1) != 100 || h.snapshotBound(10*snapshotHoldTicks, 1) != math.MaxUint64 {
		t.Error("it is not kept for as long as the copy took")
	}
	h.sent("n3", 100, 0, 0)
	h.sent("n3", 140, 0, 0) // the next copy takes the place of the one before
	h.sent("n2", 120, 0, 0)
	if h.snapshotBound(0, 1) != 120 {
		t.Errorf("two copies keep the log from %d", h.snapshotBound(0, 1))
	}
	if h.heard(joined); h.snapshotBound(0, 1) != 120 || len(h.snapshots) != 2 {
		t.Error("a store that is not at the end of its copy yet ends the hold")
	}
	joined.Match = 140
	if h.heard(joined); len(h.snapshots) != 1 || h.snapshotBound(0, 1) != 120 {
		t.Error("a store that follows does not end the hold")
	}
	h.bytes += 1000
	if h.snapshotBound(0, 1001) != 120 || h.snapshotBound(0, 1000) != math.MaxUint64 {
		t.Error("it is not bounded by the room")
	}
	h.sent("n2", 120, 0, 0)
	if h.lead(3); h.snapshotBound(0, 1) != math.MaxUint64 {
		t.Error("it outlives the term")
	}
}

// A follower whose disk takes nothing fills the leader's for a while, not for good,
// whatever it says of its room: the reserve of a small store is smaller. What is kept for
// it is bounded where the leader has room, too. So is what is kept for one that takes less
// than comes in, but not for one that catches up.
func TestFollowerThatStandsStillIsGivenUp(t *testing.T) {
	n3 := protocol.Voter{Name: "n3", Store: 9}
	const begin = 5000 // what is released at first; one more with each tick
	for _, test := range []struct {
		name  string
		match func(release uint64) uint64
		spare int64
		tick  int64 // bytes applied in each
		given bool
	}{
		{"full", func(uint64) uint64 { return 100 }, 0, 0, true},
		{"hung before the term", func(uint64) uint64 { return 0 }, 0, 0, true},
		{"full, and the leader has room", func(uint64) uint64 { return 100 }, 1 << 30, 1 << 10, false},
		{"full, and enough was kept for it", func(uint64) uint64 { return 100 }, 1 << 30, 1 << 20, true},
		{"full, and the leader has little room", func(uint64) uint64 { return 100 }, 8 << 20, 10 << 10, true},
		{"lags behind", func(release uint64) uint64 { return release - 50 }, 0, 1 << 20, false},
		{"lacked nothing until now", func(release uint64) uint64 { return min(release, begin+standstill+1) }, 0, 0, false},
		{"takes less than comes in", func(release uint64) uint64 { return begin + (release-begin)/4 }, 1 << 30, 1 << 20, true},
		{"takes less than comes in, and the leader has room", func(release uint64) uint64 { return begin + (release-begin)/4 }, 1 << 40, 1 << 20, false},
		{"catches up", func(release uint64) uint64 { return begin - 4000 + (release-begin)*3/2 }, 1 << 30, 1 << 20, false},
	} {
		var ticks tick.Counter
		p := New(Config{Ticks: &ticks, Space: measured(test.spare, 16<<20), MaxBytes: 192 << 20})
		p.holds.lead(1)
		for now := range 2*standstill + 1 {
			ticks.Advance(now - ticks.Now())
			release := begin + now
			p.Applied(int(test.tick))
			p.holds.watch(&replication.Progress{Voter: n3, Replicating: true, Match: test.match(release)}, release, now)
			if now < standstill && p.givesUp(n3) {
				t.Fatalf("%s: given up after %d ticks", test.name, now)
			}
		}
		if p.givesUp(n3) != test.given {
			t.Errorf("%s: given up: %v", test.name, !test.given)
		}
	}
}

type disk struct{ spare, reserve int64 }

func (d disk) Room() int64    { return d.spare + d.reserve }
func (d disk) Reserve() int64 { return d.reserve }

func (disk) DataThatFits(spare int64) int64 { return spare }

// measured returns a Monitor that has measured a disk with so many bytes beyond its reserve.
func measured(spare, reserve int64) *space.Monitor {
	m := space.New(space.Config{Peers: &frame.Peers{}, Ticks: &tick.Counter{}, Store: disk{spare, reserve}})
	m.Measure(false)
	return m
}
