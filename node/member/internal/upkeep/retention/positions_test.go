package retention

import (
	"bytes"
	"testing"

	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/tick"
	"holdfast/node/member/internal/upkeep/space"
	"holdfast/protocol"
	"holdfast/replication"
)

const released = 1000

// following is n1, a follower whose horizon is 100. The store of member nX has the ID X.
type following struct{}

func (following) Self() protocol.Voter                                        { return protocol.Voter{Name: "n1", Store: 1} }
func (following) Progress() []replication.Progress                            { return nil }
func (following) Horizon(func(protocol.Voter) bool, func(string) bool) uint64 { return released }
func (f following) Raft() (replication.Status, bool) {
	voters := protocol.NewConfiguration(f.Self(), protocol.Voter{Name: "n2", Store: 2}, protocol.Voter{Name: "n3", Store: 3})
	return replication.Status{Term: 1, Release: released, Configuration: voters}, true
}

func TestLogIsKeptFromTheLowestPosition(t *testing.T) {
	spacious := measured(1<<30, 16<<20)
	for _, test := range []struct {
		name    string
		n3      position
		surplus int64
		space   *space.Monitor
		want    uint64
	}{
		{"behind", position{3, 200}, 191 << 20, spacious, 200},
		{"never heard", position{}, 0, spacious, 100},
		{"never heard, and the disk is not measured yet", position{}, 1 << 20, space.New(space.Config{}), 100},
		{"needs a snapshot anyway", position{3, 99}, 0, spacious, 900},
		{"has another store", position{4, 200}, 0, spacious, 900},
		{"costs too much", position{3, 200}, 192 << 20, spacious, 900},
		{"costs half of the free space", position{3, 200}, 10 << 20, measured(20<<20, 16<<20), 900},
		{"the disk is full", position{3, 200}, 0, measured(1<<20, 16<<20), released},
	} {
		p := New(Config{
			Peers: &frame.Peers{Self: "n1"}, Ticks: &tick.Counter{}, Replica: following{}, Space: test.space, MaxBytes: 192 << 20,
			Linked: func() []string { return nil }, First: func() uint64 { return 101 }, Surplus: func() int64 { return test.surplus },
		})
		p.learn("n2", position{2, 900})
		p.learn("n3", test.n3)
		if got := p.Horizon(); got != test.want {
			t.Errorf("%s: the horizon is %d, want %d", test.name, got, test.want)
		}
	}
}

func TestLogIsKeptForAnArchiveAsForAnAbsentMember(t *testing.T) {
	for _, test := range []struct {
		name          string
		archive       uint64
		surplus, free int64
		want          uint64
	}{
		{"behind", 200, 191 << 20, 1 << 30, 200},
		{"not listed yet", 0, 0, 1 << 30, 100},
		{"needs a base anyway", 99, 0, 1 << 30, 900},
		{"costs too much", 200, 192 << 20, 1 << 30, 900},
		{"the disk is full", 200, 0, 1 << 20, released},
	} {
		p := New(Config{
			Peers: &frame.Peers{Self: "n1"}, Ticks: &tick.Counter{}, Replica: following{}, Space: measured(test.free, 16<<20), MaxBytes: 192 << 20,
			Linked: func() []string { return nil }, First: func() uint64 { return 101 }, Surplus: func() int64 { return test.surplus },
			Archives: func() []uint64 { return []uint64{test.archive} },
		})
		p.learn("n2", position{2, 900})
		p.learn("n3", position{3, 900})
		if got := p.Horizon(); got != test.want {
			t.Errorf("%s: the horizon is %d, want %d", test.name, got, test.want)
		}
	}
}

func FuzzPosition(f *testing.F) {
	f.Add(position{3, 200}.encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		p := New(Config{})
		if p.Receive("n3", body) == nil && !bytes.Equal(p.positions["n3"].encode(), body) {
			t.Errorf("%x is read as %v", body, p.positions["n3"])
		}
	})
}
