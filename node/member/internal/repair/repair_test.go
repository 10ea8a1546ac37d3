package repair

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
	"holdfast/wal"
)

// cluster is three members that share one state machine. n1 leads. Frames and disk work take a tick.
type cluster struct {
	t          *testing.T
	log        *membertest.Log
	ticks      tick.Counter
	members    map[string]*member
	n1, n2, n3 *member
	queue      []func()
	frames     int
	message    machine.Location // of the only message
}

// member is the host, the links and the store of one Repairer. The byte at offset i of an entry is byte(i).
type member struct {
	*Repairer
	cluster         *cluster
	name            string
	holes           map[uint64]ranges
	term            uint64
	full, receiving bool
	readError       bool
	unkept          uint64 // the entry for whose corrupt bytes there is no space
	slowTicks       int    // that disk work takes in addition
	writes, scrubs  int
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, log: membertest.NewLog(t, machine.Options{}), members: map[string]*member{}}
	stream := c.log.CreateStream("S")
	c.log.Apply(func(b *machine.Batch) { b.Publish(stream, []byte("S.a"), nil, make([]byte, 300_000)) })
	stored, _ := c.log.Machine.Stream("S").Message(1)
	c.message = stored.Location
	c.n1, c.n2, c.n3 = c.add("n1"), c.add("n2"), c.add("n3")
	return c
}

func (c *cluster) add(name string) *member {
	m := &member{cluster: c, name: name, holes: map[uint64]ranges{}, term: 1}
	m.Repairer = New(Config{
		Host: m, Peers: &frame.Peers{Transport: m, Self: name, Members: []string{"n1", "n2", "n3"}}, Ticks: &c.ticks,
		Logger: membertest.Logger(), Store: m, Machine: c.log.Machine, Links: m, Totals: &Totals{},
		Random: rand.NewPCG(1, 1).Uint64, Receiving: func() bool { return m.receiving }, Scrub: func() { m.scrubs++ },
	})
	for _, other := range m.Names() {
		m.Linked(other)
	}
	c.members[name] = m
	return m
}

func (c *cluster) run(ticks uint64) {
	for range ticks {
		c.ticks.Advance(1)
		due := append(c.queue, c.n1.Tick, c.n2.Tick, c.n3.Tick)
		c.queue = nil
		for _, act := range due {
			act()
		}
	}
}

func (c *cluster) after(ticks int, act func()) {
	if ticks == 0 {
		act()
	} else {
		c.queue = append(c.queue, func() { c.after(ticks-1, act) })
	}
}

// rot adds a hole to the entry of the message.
func (m *member) rot(from, to uint32) {
	index := m.cluster.message.Index
	m.holes[index] = append(m.holes[index], wal.Hole{Index: index, From: from, To: to})
}

func (c *cluster) expect(what string, got, want any) {
	c.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		c.t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func (c *cluster) lost() uint64 { return c.log.Machine.Losses().Messages }

func (m *member) LeadTerm() (uint64, bool)          { return 1, m.name == "n1" }
func (m *member) StoreFailed(err error)             { m.cluster.t.Fatal(err) }
func (m *member) Arriving(string, byte) int64       { return 0 }
func (m *member) HadReadError() bool                { return m.readError }
func (m *member) Path() string                      { return "store" }
func (m *member) Mark(uint64) (protocol.Mark, bool) { return protocol.Mark{Term: m.term}, true }

func (m *member) KeepCorrupt(index uint64) (string, error) {
	if index == m.unkept {
		return "", wal.ErrDiskFull
	}
	return "kept", nil
}

func (m *member) Names() []string {
	return slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(name string) bool { return name == m.name })
}

func (m *member) Background(work, done func()) {
	m.cluster.after(1+m.slowTicks, func() { work(); done() })
}

func (m *member) ProposeNow(batch *machine.Batch) (uint64, error) {
	state := m.cluster.log.Machine
	index := state.Applied() + 1
	return index, state.Apply(index, batch.Bytes(), &machine.Results{})
}

func (m *member) Send(to string, _ byte, body []byte, _ ...[]byte) bool {
	c := m.cluster
	c.frames++
	c.after(1, func() { c.expect("error", c.members[to].Receive(m.name, body), nil) })
	return true
}

func (m *member) Holes() (all []wal.Hole) {
	for _, index := range slices.Sorted(maps.Keys(m.holes)) {
		all = append(all, m.holes[index]...)
	}
	return all
}

func content(from, to uint32) (data []byte) {
	for i := from; i < to; i++ {
		data = append(data, byte(i))
	}
	return data
}

func (m *member) Intact(h wal.Hole) (parts []wal.Part, err error) {
	left := ranges{h}
	for _, own := range m.holes[h.Index] {
		left = left.without(own.From, own.To)
	}
	for _, r := range left {
		parts = append(parts, wal.Part{Index: h.Index, Offset: r.From, Data: content(r.From, r.To)})
	}
	return parts, nil
}

func (m *member) Repair(parts []wal.Part) error {
	if m.writes++; m.full {
		return wal.ErrDiskFull
	}
	for _, p := range parts {
		to := p.Offset + uint32(len(p.Data))
		m.cluster.expect("right bytes", bytes.Equal(p.Data, content(p.Offset, to)), true)
		if m.holes[p.Index] = m.holes[p.Index].without(p.Offset, to); len(m.holes[p.Index]) == 0 {
			delete(m.holes, p.Index)
		}
	}
	return nil
}

const minute = 60 * tick.PerSecond

func TestRangesOfSeveralMembersAreCombinedInOneWrite(t *testing.T) {
	c := newCluster(t)
	c.n1.rot(0, 300_000)
	c.n2.rot(0, 150_001)
	c.n3.rot(150_001, 300_000)
	c.n2.full, c.n3.full = true, true
	c.run(minute)
	c.expect("holes, writes and losses", fmt.Sprint(c.n1.Holes(), c.n1.writes, c.lost()), "[] 1 0")
	c.expect("scrubs", fmt.Sprint(c.n1.scrubs, c.n2.scrubs), "1 1")
}

func TestThousandsOfHolesTakeFewFramesAndWrites(t *testing.T) {
	c := newCluster(t)
	for index := uint64(10); index < 10_010; index++ {
		c.n2.holes[index] = ranges{{Index: index, To: 120}}
	}
	c.run(5 * tick.PerSecond)
	c.expect("status", c.n2.Status(), Status{Repaired: 10_000, RepairedBytes: 1_200_000, Failing: true})
	if c.frames > 120 || c.n2.writes > 30 {
		t.Errorf("%d frames and %d writes", c.frames, c.n2.writes)
	}
}

func TestAHoleWithoutAMessageCausesNoAlarmAndNoFurtherWork(t *testing.T) {
	c := newCluster(t)
	for _, m := range c.members {
		m.rot(0, c.message.Offset)
	}
	c.run(tick.PerSecond)
	c.frames, c.n1.writes = 0, 0
	c.run(minute)
	c.expect("frames, writes, scrubs and losses", fmt.Sprint(c.frames, c.n1.writes, c.n1.scrubs, c.lost()), "0 0 0 0")
	c.expect("status", c.n1.Status(), Status{})
	c.n1.rot(100, 200)
	c.run(tick.PerSecond)
	c.expect("bytes of a further hole", c.n1.Status().RepairedBytes, 100)
}

func TestAHoleWithoutAMessageIsFilledWhenThatBecomesPossible(t *testing.T) {
	for name, hinder := range map[string]func(*cluster){
		"a full disk":    func(c *cluster) { c.n1.full = true },
		"late responses": func(c *cluster) { c.n2.term, c.n3.slowTicks = 2, int(7*tick.PerSecond) },
	} {
		c := newCluster(t)
		c.n1.rot(0, c.message.Offset)
		hinder(c)
		c.run(10 * tick.PerSecond)
		c.expect("holes with "+name, len(c.n1.Holes()), 1)
		c.n1.full, c.n3.slowTicks = false, 0
		c.run(minute)
		c.expect("holes after "+name, len(c.n1.Holes()), 0)
	}
}

func TestAnotherEntryAtTheSameIndexRepairsNothing(t *testing.T) {
	c := newCluster(t)
	c.n1.rot(100, 200)
	c.n2.term, c.n3.term, c.n3.receiving = 2, 2, true
	c.run(minute)
	c.expect("while a snapshot may have the bytes", fmt.Sprint(c.lost(), c.n1.Status().Absent), "0 [n3]")
	c.n3.receiving = false
	c.run(minute)
	c.expect("losses and repairs", fmt.Sprint(c.lost(), c.n1.Status().Repaired), "1 0")
}

func TestACopyThatMovesBetweenTwoResponsesIsFound(t *testing.T) {
	c := newCluster(t)
	c.n1.rot(100, 200)
	c.n2.rot(100, 200)
	c.n3.slowTicks = 20
	c.run(10) // only n2 has responded
	clear(c.n2.holes)
	c.n3.rot(100, 200)
	c.run(minute)
	c.expect("holes and losses", fmt.Sprint(c.n1.Holes(), c.lost()), "[] 0")
}

func TestAMemberThatAlwaysRespondsLateIsHeard(t *testing.T) {
	for losses := range 2 {
		c := newCluster(t)
		c.n1.rot(0, 200_000)
		c.n2.term, c.n3.slowTicks = 2, int(7*tick.PerSecond)
		if losses > 0 {
			c.n3.rot(0, 200_000)
		}
		c.run(10 * minute)
		c.expect("waiting entries", c.n1.Status().Waiting, 0)
		c.expect("losses", c.lost(), losses)
	}
}

func TestAFullDiskDelaysARepairAndLosesNothing(t *testing.T) {
	c := newCluster(t)
	c.n1.rot(100, 200)
	c.n1.full = true
	c.run(minute)
	c.expect("an obstacle, and few attempts", c.n1.Status().Obstacle != "" && c.n1.writes < 10, true)
	c.n1.full = false
	c.run(minute)
	c.expect("holes and losses", fmt.Sprint(c.n1.Holes(), c.lost()), "[] 0")
}

func TestAReadErrorGetsTimeToPass(t *testing.T) {
	c := newCluster(t)
	c.n1.rot(100, 200)
	c.n1.readError, c.n2.term, c.n3.term = true, 2, 2
	c.run(minute)
	c.expect("losses within a minute", c.lost(), 0)
	c.run(minute)
	c.expect("losses if the error stays", c.lost(), 1)
}

func TestTheHolesOfASnapshotDoNotCountAgainstTheDisk(t *testing.T) {
	c := newCluster(t)
	c.n2.rot(0, 2<<20)
	c.n2.Installed(nil)
	c.run(minute)
	c.expect("holes", c.n2.Holes(), "[]")
	c.expect("status", c.n2.Status(), Status{})
}

var sample = message{kind: typeResponse, number: 1, names: []string{"n2"}, ranges: []wanted{{
	Hole: wal.Hole{Index: 3, From: 4, To: 50}, term: 6, lineage: protocol.Lineage{Epoch: 7, ID: 8}, parts: []wal.Part{{Index: 3, Offset: 9, Data: []byte("data")}},
}}}

func TestAChangedFrameIsRefused(t *testing.T) {
	for bit := range 8 * len(sample.encode()) {
		body := sample.encode()
		body[bit/8] ^= 1 << (bit % 8)
		if _, err := decodeMessage(body); err == nil {
			t.Fatalf("bit %d is not checked", bit)
		}
	}
}

func FuzzDecodeMessage(f *testing.F) {
	body := sample.encode()
	f.Add(body[:len(body)-crc32.Size])
	f.Fuzz(func(t *testing.T, body []byte) {
		m, err := decodeMessage(binary.LittleEndian.AppendUint32(slices.Clip(body), crc32.Checksum(body, castagnoli)))
		if err != nil {
			return
		}
		if again, err := decodeMessage(m.encode()); err != nil || fmt.Sprint(again) != fmt.Sprint(m) {
			t.Fatalf("%v became %v: %v", m, again, err)
		}
	})
}

func TestALossWaitsOnlyForItsOwnCorruptBytes(t *testing.T) {
	c := newCluster(t)
	c.log.Apply(func(b *machine.Batch) {
		b.Publish(c.log.Machine.Stream("S").Incarnation(), []byte("S.a"), nil, make([]byte, 1000))
	})
	second, _ := c.log.Machine.Stream("S").Message(2)
	for _, m := range c.members {
		m.rot(100, 200)
		m.holes[second.Index] = ranges{{Index: second.Index, From: 100, To: 200}}
	}
	c.n1.unkept = second.Index
	c.run(minute)
	c.expect("losses", c.lost(), 1)
	c.expect("an obstacle", c.n1.Status().Obstacle != "", true)
	c.n1.unkept = 0
	c.run(minute)
	c.expect("losses once there is space", c.lost(), 2)
}
