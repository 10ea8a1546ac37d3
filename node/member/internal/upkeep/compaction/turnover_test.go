package compaction

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/member/internal/tick"
	"holdfast/node/member/internal/upkeep/checkpoint"
	"holdfast/node/member/internal/upkeep/packing"
	"holdfast/test/tier"
)

var turningSeeds = flag.Int("turning", 1, "the number of random loads in TestFileFollowsAStreamThatTurnsOver")

const ticksPerSecond = int(tick.PerSecond)

// turningStore is a footprint of the real size, with a Packer.
type turningStore struct {
	*footprint
	ticks  tick.Counter
	packer *packing.Packer
}

func (s *turningStore) Background(work, done func()) { work(); done() }
func (s *turningStore) Running() bool                { return true }
func (s *turningStore) StoreFailed(err error)        { s.t.Fatal(err) }
func (s *turningStore) Index() uint64                { return s.checkpointed }
func (s *turningStore) AppliedBytes() int            { return s.since }
func (s *turningStore) Request()                     { s.checkpoint() }

func newTurningStore(t testing.TB) *turningStore {
	s := &turningStore{footprint: newFootprint(t, checkpoint.DefaultMaxBytes)}
	s.packer = packing.New(packing.Config{
		Host: s, Ticks: &s.ticks, Machine: s.machine, Store: s.store, Checkpoints: s,
		Free: func() (spare, reserve int64) { return 1 << 40, s.store.Reserve() },
	})
	return s
}

// pass lets ticks go by.
func (s *turningStore) pass(ticks int) {
	for range ticks {
		s.now += int64(time.Second) / int64(ticksPerSecond)
		s.ticks.Advance(1)
		s.packer.Tick()
		for again := true; again; {
			pause, err := s.store.Trim()
			if err != nil {
				s.t.Fatal(err)
			}
			again = pause > 0
		}
	}
}

// turningLoad fills a stream with a max_age, and goes on until every message was replaced.
type turningLoad struct {
	liveMiB      int
	messageBytes int
	mostInEntry  int  // an entry has from one to so many messages
	acks         bool // an entry without messages follows each
}

func (l turningLoad) run(t *testing.T) {
	const bytesPerTick = 2 << 20 / ticksPerSecond
	s := newTurningStore(t)
	stream := s.stream("S", func(c *server.StreamConfig) { c.MaxAge = time.Duration(l.liveMiB) * time.Second / 2 })
	s.pass(ticksPerSecond)
	payload, sent := make([]byte, l.messageBytes), 0
	worst := int64(math.MinInt64)
	for s.published < int64(l.liveMiB)<<20*9/4 {
		for range 1 + s.rand.IntN(l.mostInEntry) {
			s.batch.Publish(stream, []byte("S.a"), nil, payload)
		}
		sent += s.batch.Len()
		s.packer.Applied(s.batch.Len())
		s.apply()
		if l.acks {
			s.apply()
		}
		s.pass(sent / bytesPerTick)
		sent %= bytesPerTick
		worst = max(worst, s.store.Size()-s.machine.LiveBytes()*3/2)
	}
	if worst > 64<<20 {
		t.Errorf("the files had %d MiB beyond 1.5 times the live data; now they have %d MiB for %d MiB", worst>>20, s.store.Size()>>20, s.live()>>20)
	}
}

// TestFileFollowsAStreamThatTurnsOver checks the documented bound for entries that stay in their frames, or
// unpacked in the index.
func TestFileFollowsAStreamThatTurnsOver(t *testing.T) {
	tier.Long(t)
	loads := []turningLoad{
		{liveMiB: 58, messageBytes: 1200, mostInEntry: 1},             // the frames are mostly padding
		{liveMiB: 80, messageBytes: 4100, mostInEntry: 1},             // an entry takes two blocks, or a whole page
		{liveMiB: 70, messageBytes: 3000, mostInEntry: 1, acks: true}, // every other block becomes free
	}
	for seed := range uint64(*turningSeeds) {
		random := rand.New(rand.NewPCG(seed+2, 66))
		load := turningLoad{liveMiB: 20 + random.IntN(100), mostInEntry: 1 << random.IntN(4), acks: random.IntN(3) == 0}
		load.messageBytes = int(2000*math.Pow(10, random.Float64())) / load.mostInEntry
		loads = append(loads, load)
	}
	for _, load := range loads {
		t.Run(fmt.Sprintf("%+v", load), load.run)
	}
}

// BenchmarkSteadyWrites reports the bytes that a store writes for each byte of 2,000 messages a second into a
// full ring, by the number of messages in a commit.
func BenchmarkSteadyWrites(b *testing.B) {
	const ringBytes, messageBytes, messagesPerTick = 64 << 20, 1000, 2000 / ticksPerSecond
	for _, inCommit := range []int{1, 2, 3, 4, 7} {
		b.Run(fmt.Sprint(inCommit), func(b *testing.B) {
			s := newTurningStore(b)
			stream := s.stream("S", func(c *server.StreamConfig) { c.MaxBytes = ringBytes })
			s.pass(ticksPerSecond)
			payload := make([]byte, messageBytes)
			turnOver := func() {
				for i := 1; i <= ringBytes/messageBytes; i++ {
					s.batch.Publish(stream, []byte("S.a"), nil, payload)
					if i%inCommit == 0 {
						s.packer.Applied(s.batch.Len())
						s.apply()
					}
					if i%messagesPerTick == 0 {
						s.pass(1)
					}
				}
			}
			turnOver()
			turnOver()
			before := writtenBytes(b)
			for b.Loop() {
				turnOver()
			}
			b.ReportMetric(float64(writtenBytes(b)-before)/float64(b.N)/ringBytes, "written/B")
		})
	}
}

// writtenBytes returns how many bytes this process has passed to the kernel, which also counts them in RAM.
func writtenBytes(b *testing.B) (written int64) {
	text, err := os.ReadFile("/proc/self/io")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d", new(int64), &written)
	}
	if err != nil {
		b.Fatal(err)
	}
	return written
}
