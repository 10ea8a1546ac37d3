package space

import (
	"bytes"
	"strings"
	"testing"

	"holdfast/node/member/internal/frame"
)

// A member has room for what is published only if it stores that: one that came back blank
// has an empty disk.
func TestWhoseRoomCounts(t *testing.T) {
	m := New(Config{Peers: &frame.Peers{Self: "n1"}})
	m.spare, m.reported = 1<<30, map[string]report{"n2": {spare: 5}, "n3": {spare: 1 << 30}}
	for _, test := range []struct {
		storing string
		spare   int64
	}{{"n2 n3", 1 << 30}, {"n2", 5}, {"n3", 1 << 30}, {"", plenty}} {
		spare, who := m.quorumSpare([]string{"n1", "n2", "n3"}, func(name string) bool { return strings.Contains(test.storing, name) })
		if spare != test.spare {
			t.Errorf("with %q: %d bytes, by %s; want %d", test.storing, spare, who, test.spare)
		}
	}
}

type fullStore struct{}

func (fullStore) Room() int64    { return 3 << 20 }
func (fullStore) Reserve() int64 { return 4 << 20 }

func (fullStore) DataThatFits(spare int64) int64 { return spare }

type lastFrame struct {
	frame.Transport
	body []byte
}

func (l *lastFrame) Send(_ string, _ byte, body []byte, _ ...[]byte) bool {
	l.body = body
	return true
}

func TestAMemberKnowsAFullDiskAsSoonAsItIsLinked(t *testing.T) {
	leader := New(Config{Peers: &frame.Peers{Self: "n1"}})
	link := &lastFrame{}
	New(Config{Peers: &frame.Peers{Self: "n2", Transport: link}, Store: fullStore{}}).Linked("n1")
	if err := leader.Receive("n2", link.body); err != nil {
		t.Fatal(err)
	}
	if spare := leader.spareOf("n2"); spare != -1<<20 {
		t.Errorf("the other member has %d spare bytes", spare)
	}
}

func FuzzDecodeRoom(f *testing.F) {
	f.Add(encodeReport(1 << 20))
	f.Add(encodeReport(-7))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, body []byte) {
		spare, err := decodeReport(body)
		if err == nil && !bytes.Equal(encodeReport(spare), body) {
			t.Fatalf("%d encodes to other bytes", spare)
		}
	})
}
