package packing

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine"
	"holdfast/node/member/internal/membertest"
	"holdfast/node/member/internal/tick"
	"holdfast/protocol"
)

// session runs a Packer on a log, and makes a checkpoint at once on request.
type session struct {
	*testing.T
	log     *membertest.Log
	ticks   tick.Counter
	packer  *Packer
	applied int
	steps   int
	spare   int64
}

func (s *session) Background(work, done func()) { s.steps++; work(); done() }
func (s *session) Running() bool                { return true }
func (s *session) StoreFailed(err error)        { s.Fatal(err) }
func (s *session) Index() uint64                { return s.log.Store.Meta().CheckpointIndex }
func (s *session) AppliedBytes() int            { return s.applied }
func (s *session) Request()                     { s.applied = 0; s.log.Checkpoint() }

func (s *session) free() (spare, reserve int64) { return s.spare, 16 << 20 }

func newSession(t *testing.T) *session { return newSessionAt(t, protocol.MaxLevel) }

func newSessionAt(t *testing.T, level int) *session {
	s := &session{T: t, spare: 1 << 30, log: membertest.NewLogAt(t, level, machine.Options{})}
	s.log.Apply(func(*machine.Batch) {}) // gives the state machine its level
	s.packer = New(Config{Host: s, Ticks: &s.ticks, Machine: s.log.Machine, Store: s.log.Store, Checkpoints: s, Free: s.free})
	return s
}

// readings creates a stream, and publishes readings of 100 bytes, each in its own entry.
func (s *session) readings(name string, compression server.StoreCompression) machine.Incarnation {
	config, err := machine.NormalizeStream(&server.StreamConfig{Name: name, Compression: compression}, machine.Limits{}, false)
	if err != nil {
		s.Fatal(err)
	}
	stream := s.log.Apply(func(b *machine.Batch) { b.CreateStream(config) }).Slots[0].Stream.Incarnation()
	for i := range readingCount {
		s.log.Apply(func(b *machine.Batch) {
			b.Publish(stream, []byte(name), nil, fmt.Appendf(nil, `{"site":"north","sensor":"boiler-%02d","unit":"celsius","value":%05.2f,"quality":"good","at":%d}`, i%20, float64(i*i%977)/10, 1_800_000_000+i))
			s.applied += len(b.Bytes())
		})
	}
	return stream
}

const readingCount = 600

func (s *session) pass(d time.Duration) {
	for range tick.Count(d) {
		s.ticks.Advance(1)
		s.packer.Tick()
	}
}

func TestSingleReadingsAreCompressedWithinAMinuteOfTheFinalization(t *testing.T) {
	s := newSessionAt(t, feature.Packs-1)
	s.readings("R", server.S2Compression)
	if s.pass(time.Hour); s.steps > 0 {
		t.Fatalf("%d steps below level %d", s.steps, feature.Packs)
	}
	s.log.Level = protocol.MaxLevel
	s.log.Apply(func(*machine.Batch) {})
	if s.pass(time.Minute); s.log.Store.Saved() < readingCount*70 {
		t.Errorf("%d bytes are saved", s.log.Store.Saved())
	}
	steps := s.steps
	if s.pass(time.Hour); s.steps != steps {
		t.Errorf("an idle member has taken %d more steps", s.steps-steps)
	}
}

func TestOtherStreamsAndDeadMessagesAreNotCompressed(t *testing.T) {
	s := newSession(t)
	s.readings("PLAIN", server.NoCompression)
	purged := s.readings("PURGED", server.S2Compression)
	s.log.Apply(func(b *machine.Batch) { b.PurgeStream(purged, server.JSApiStreamPurgeRequest{}) })
	if s.pass(time.Minute); s.log.Store.Saved() != 0 || s.log.Store.Unpacked() < readingCount*8/10 {
		t.Errorf("%d bytes are saved, and the entries before %d are packed", s.log.Store.Saved(), s.log.Store.Unpacked())
	}
}

func TestSteadyLoadGetsNoExtraCheckpoint(t *testing.T) {
	s := newSession(t)
	for range 600 {
		s.applied += 5000
		s.pass(time.Second)
	}
	during := s.Index()
	if s.pass(20 * time.Second); during != 0 || s.Index() == 0 {
		t.Errorf("the checkpoint was at %d under load, and is at %d afterwards", during, s.Index())
	}
}

func TestSpaceIsReturnedAfterABurstWhoseRestGetsNoCheckpoint(t *testing.T) {
	s := newSession(t)
	stream := s.readings("R", server.NoCompression)
	for range 2 * shrinkBytes / 8000 {
		s.log.Apply(func(b *machine.Batch) { b.Publish(stream, []byte("R"), nil, make([]byte, 8000)) })
	}
	s.Request()
	for range 30 {
		s.applied += restBytes / 40
		s.pass(time.Second)
	}
	if s.packer.moved < shrinkBytes {
		t.Fatalf("during the burst, only %d packed bytes wait for the store to shrink", s.packer.moved)
	}
	checkpoint := s.Index()
	if s.pass(20 * time.Second); s.packer.moved != 0 || s.Index() != checkpoint {
		t.Errorf("after the burst, %d packed bytes still wait, and the checkpoint has moved from %d to %d", s.packer.moved, checkpoint, s.Index())
	}
}
