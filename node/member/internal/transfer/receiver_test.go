package transfer

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"holdfast/node/machine"
	"holdfast/node/member/internal/frame"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
	"holdfast/node/replica"
	"holdfast/protocol"
	"holdfast/wal"
)

// A piece that the network brings twice must not end a copy: in a simulated
// network that did so, a large copy never came to its end.
func TestPieceThatComesTwiceIsTakenOnce(t *testing.T) {
	var m incoming
	for _, number := range []uint64{1, 2, 2, 1, 3, 5} { // before 5, the link was another one
		m.take(message{Type: typeChunk, Number: number})
	}
	if len(m.waiting) != 3 || m.received != 3 {
		t.Errorf("%d chunks wait, the newest is %d", len(m.waiting), m.received)
	}
}

// newReceiver returns the Receiver of a blank member, and the disk that holds its writes.
func newReceiver(t *testing.T, transport frame.Transport, ticks *tick.Counter) (*Receiver, *membertest.Disk) {
	state := replica.State{Identity: protocol.Identity{Store: 1}}
	blank, err := replica.New(replica.Options{Member: "n1", Members: []string{"n1", "n2"}, State: state})
	if err != nil {
		t.Fatal(err)
	}
	disk := &membertest.Disk{}
	return NewReceiver(ReceiverConfig{
		Peers: membertest.Peers(transport), Ticks: ticks, Logger: membertest.Logger(), Dir: membertest.Dir(t, wal.Options{}),
		Replica: blank, Random: rand.NewPCG(1, 0).Uint64, Background: disk.Background, Progress: func(uint64) {},
	}), disk
}

// What a copy takes is compared with the room before anything of it is written.
func TestCopyThatDoesNotFitIsNotBegun(t *testing.T) {
	dir, err := wal.OpenDir(t.TempDir(), wal.Owner{Cluster: "c", Member: "n1"}, wal.Options{MaxBytes: 16 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	stage, err := dir.NewStage()
	if err != nil {
		t.Fatal(err)
	}
	m := incoming{stage: stage}
	_, err = m.write([]message{{Type: typeChunk, Number: 1, Total: 17 << 20}})
	if !errors.Is(err, wal.ErrDiskFull) || !strings.Contains(err.Error(), "17825792 bytes") || !strings.Contains(err.Error(), "16777216 are free") {
		t.Error(err)
	}
}

// However long the disk takes for what came of a copy, its sender is not to blame.
func TestSlowDiskIsNotTheSendersSilence(t *testing.T) {
	source := membertest.NewLog(t, machine.Options{})
	source.Checkpoint()
	export, err := source.Store.Export(wal.Extent{Last: source.Index, Epoch: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer export.Close()
	chunk, _, err := export.Next(1)
	if err != nil {
		t.Fatal(err)
	}
	var ticks tick.Counter
	r, disk := newReceiver(t, &membertest.Wire{}, &ticks)
	r.Start("n2")
	defer r.Close()
	r.receive("n2", message{Type: typeChunk, ID: r.current.id, Number: 1, Total: 1 << 30, Data: chunk})
	if ticks.Advance(10 * timeoutTicks); disk.Work == nil {
		t.Fatal("nothing is written")
	}
	if r.Tick(); r.current == nil {
		t.Fatal("the copy is given up while it is written")
	}
	disk.Run()
	ticks.Advance(timeoutTicks)
	if r.Tick(); r.current == nil {
		t.Fatal("the copy is given up when it was written")
	}
	ticks.Advance(1)
	if r.Tick(); r.current != nil {
		t.Error("a sender that says nothing is waited for without end")
	}
}

// slowLine brings something every tenth of a second, and counts what is acknowledged.
type slowLine struct {
	ticks tick.Counter
	told  int
}

func (d *slowLine) Arriving(string, byte) int64 { return int64(d.ticks.Now()+3)/5 + 1 }
func (d *slowLine) Send(_ string, _ byte, body []byte, _ ...[]byte) bool {
	if body[0] == typeAck {
		d.told++
	}
	return true
}

func TestSenderIsToldThatAPieceArrives(t *testing.T) {
	line := &slowLine{}
	r, _ := newReceiver(t, line, &line.ticks)
	r.current = &incoming{from: "n2", id: 1}
	ticks := &line.ticks
	for range timeoutTicks {
		ticks.Advance(1)
		r.Tick()
	}
	if line.told < 9 {
		t.Errorf("a piece arrives for 10 s, and its sender was told %d times", line.told)
	}
}

// While a write takes long, no more comes than the window allows, however often the link breaks.
func TestBrokenLinksDoNotFillTheMemory(t *testing.T) {
	var ticks tick.Counter
	r, _ := newReceiver(t, &membertest.Wire{}, &ticks)
	s := NewSender(SenderConfig{Peers: r.cfg.Peers, Ticks: &ticks, Logger: r.cfg.Logger})
	m, x := &incoming{from: "n2", id: 1}, &outgoing{to: "n2", id: 1, reading: true}
	r.current, s.transfers = m, []*outgoing{x}
	for range 20 {
		for x.number-x.acked < chunksInFlight {
			x.number++
			x.flight = append(x.flight, message{Type: typeChunk, ID: 1, Number: x.number, Total: 1 << 30})
		}
		for _, chunk := range x.flight {
			r.receive("n2", chunk)
		}
		r.Unlinked("n2")
		s.Unlinked("n2")
		r.Resume("n2")
		s.receive("n2", message{Type: typeRequest, ID: 1, Number: m.received})
	}
	if waiting := len(m.waiting); waiting > chunksInFlight {
		t.Errorf("%d chunks wait for the disk", waiting)
	}
}
