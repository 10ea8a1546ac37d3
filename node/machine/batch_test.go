package machine

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
	"holdfast/test/tier"
)

// arguments are drawn from the bytes that a fuzzer makes; when there are none left, all
// are 0.
type arguments struct {
	rest  []byte
	index uint64 // of the entry being built
}

func (a *arguments) byte() byte {
	if len(a.rest) == 0 {
		return 0
	}
	b := a.rest[0]
	a.rest = a.rest[1:]
	return b
}

// number is a small one, or one beside a bound that somebody may have.
func (a *arguments) number() uint64 {
	bounds := []uint64{
		0, math.MaxUint16, math.MaxInt32, math.MaxUint32, uint64(epoch), nanos.MaxSpan, validate.MaxSequence, MaxStamp, math.MaxInt64, math.MaxUint64,
		uint64(time.Second), uint64(time.Hour),
	}
	n := a.byte()
	if n < 100 {
		return uint64(n % 10)
	}
	return bounds[int(n)%len(bounds)] + uint64(a.byte()%3) - 1
}

func (a *arguments) text() []byte {
	texts := []string{"a.1", "a.2", "a.*", "", ">", "A", "B", "a.s", "sub", "all", "purge", "1", "5s", "never", "@every 5s", "\xff", "2", "+1", "-9", "O > >", "a..b"}
	switch n := int(a.byte()); {
	case n < 200:
		return []byte(texts[n%len(texts)])
	case n < 250:
		text := a.rest[:min(n%10, len(a.rest))]
		a.rest = a.rest[len(text):]
		return text
	default:
		return make([]byte, []int{255, 4096, MaxSubject, MaxSubject + 1, math.MaxUint16, 1 << 17}[n%6])
	}
}

func (a *arguments) header() []byte {
	names := []string{
		server.JSMsgId, server.JSExpectedLastSeq, server.JSExpectedLastSubjSeq, server.JSExpectedStream, server.JSExpectedLastMsgId, server.JSMsgRollup,
		server.JSMessageTTL, server.JSSchedulePattern, server.JSScheduleTarget, server.JSScheduler, server.JSScheduleNext, server.JSMessageIncr,
		server.JSStreamSource, server.JSMarkerReason, server.JSBatchId, server.JSScheduleTTL,
	}
	var lines []string
	for range a.byte() % 4 {
		lines = append(lines, names[int(a.byte())%len(names)], string(a.text()))
	}
	if a.byte()%16 == 1 {
		return a.text() // no header at all
	}
	return header(lines...)
}

func (a *arguments) stream() Incarnation {
	if a.byte()%16 == 1 {
		return command.NewIncarnation(a.number()&(1<<48-1), int(a.byte()))
	}
	return 1 << 16
}

func (a *arguments) consumer() Incarnation { return a.stream() | 1 }

func (a *arguments) is() bool { return a.byte()%4 == 1 }

func (a *arguments) streamConfig() *server.StreamConfig {
	config := streamConfig([]string{"A", "B"}[a.byte()%2], func(c *server.StreamConfig) {
		c.AllowRollup, c.AllowAtomicPublish, c.AllowBatchPublish = !a.is(), !a.is(), !a.is()
		c.AllowMsgTTL, c.AllowMsgSchedules, c.AllowMsgCounter, c.DenyPurge, c.Sealed = a.is(), a.is(), a.is(), a.is(), a.is()
		for _, span := range []*time.Duration{&c.MaxAge, &c.Duplicates, &c.SubjectDeleteMarkerTTL} {
			if a.is() {
				*span = time.Duration(a.number())
			}
		}
		for _, limit := range []*int64{&c.MaxMsgs, &c.MaxBytes, &c.MaxMsgsPer} {
			if a.is() {
				*limit = int64(a.number())
			}
		}
		if a.is() {
			c.Retention, c.Discard, c.FirstSeq = server.RetentionPolicy(a.byte()%3), server.DiscardPolicy(a.byte()%2), a.number()
		}
		c.Description = string(a.text())
		if a.is() {
			c.Sources = []*server.StreamSource{{Name: "O", OptStartSeq: a.number()}}
		}
	})
	if normal, err := NormalizeStream(config, Limits{}, false); err == nil {
		return normal
	}
	return normalized(config.Name)
}

func (a *arguments) consumerConfig() *server.ConsumerConfig {
	start := time.Unix(0, int64(a.number())).In(time.FixedZone("", int(a.byte())))
	config := &server.ConsumerConfig{
		Durable: []string{"c", "d"}[a.byte()%2], AckPolicy: server.AckPolicy(a.byte() % 3), DeliverPolicy: server.DeliverPolicy(a.byte() % 6),
		AckWait: time.Duration(a.number()), MaxDeliver: int(a.number()), MaxAckPending: int(a.number()), PauseUntil: &start,
	}
	switch config.DeliverPolicy {
	case server.DeliverByStartSequence:
		config.OptStartSeq = a.number()
	case server.DeliverByStartTime:
		config.OptStartTime = &start
	}
	if a.is() {
		config.FilterSubject = string(a.text())
	}
	if a.is() {
		config.BackOff = []time.Duration{time.Duration(a.number()), time.Duration(a.number())}
	}
	if normal, err := NormalizeConsumer(config, normalized("A"), Limits{}, false); err == nil {
		return normal
	}
	return config
}

func (a *arguments) consumerState() *server.ConsumerState {
	state := &server.ConsumerState{
		Delivered: server.SequencePair{Consumer: a.number(), Stream: a.number()}, AckFloor: server.SequencePair{Consumer: a.number(), Stream: a.number()},
		Pending: map[uint64]*server.Pending{}, Redelivered: map[uint64]uint64{},
	}
	for range a.byte() % 4 {
		state.Pending[a.number()] = &server.Pending{Sequence: a.number(), Timestamp: int64(a.number())}
		state.Redelivered[a.number()] = a.number()
	}
	return state
}

func publishAny(b *Batch, a *arguments) { b.Publish(a.stream(), a.text(), a.header(), a.text()) }

func prefaceAny(b *Batch, a *arguments) { b.Preface(PrefaceKind(a.byte()%8), a.number(), a.number()) }

// calls are the methods of a Batch that add something.
var calls = []func(b *Batch, a *arguments){
	publishAny, publishAny, prefaceAny,
	func(b *Batch, a *arguments) { b.CreateStream(a.streamConfig()) },
	func(b *Batch, a *arguments) { b.UpdateStream(a.streamConfig()) },
	func(b *Batch, a *arguments) {
		b.PurgeStream(a.stream(), server.JSApiStreamPurgeRequest{Subject: string(a.text()), Sequence: a.number(), Keep: a.number()})
	},
	func(b *Batch, a *arguments) {
		b.PurgeStep(a.stream(), a.number(), server.JSApiStreamPurgeRequest{Subject: string(a.text()), Sequence: a.number(), Keep: a.number()})
	},
	func(b *Batch, a *arguments) { b.DeleteMessage(a.stream(), a.number(), a.is()) },
	func(b *Batch, a *arguments) {
		b.CreateConsumer(a.stream(), a.consumerConfig(), server.ConsumerAction(a.byte()%3))
	},
	func(b *Batch, a *arguments) { b.DeleteConsumer(a.consumer()) },
	func(b *Batch, a *arguments) {
		b.PauseConsumer(a.consumer(), time.Unix(int64(a.number()), 0).In(time.FixedZone("", int(a.byte())*600)))
	},
	func(b *Batch, a *arguments) { b.ResetConsumer(a.consumer(), a.number()) },
	func(b *Batch, a *arguments) { b.Deliver(a.consumer(), int(a.number()), int64(a.number())) },
	func(b *Batch, a *arguments) {
		var acks []Ack
		for range a.byte() % 4 {
			acks = append(acks, Ack{Kind: AckKind(a.byte() % 7), StreamSeq: a.number(), ConsumerSeq: a.number(), Deliveries: a.number(), Delay: int64(a.number())})
		}
		b.Acks(a.consumer(), acks)
	},
	func(b *Batch, a *arguments) {
		b.BeginAtomic(a.stream())
		for range a.byte() % 4 {
			if a.is() {
				prefaceAny(b, a)
			}
			publishAny(b, a)
		}
		b.EndAtomic()
	},
	func(b *Batch, a *arguments) {
		b.Fast(a.stream(), &FastMember{
			ID: a.text(), Seq: a.number(), Begin: a.is(), Last: a.is(), Resumes: a.is(), GapOk: a.is(), Flow: uint16(a.number()), Reply: a.text(),
		})
	},
	func(b *Batch, a *arguments) { b.EndFast(a.stream(), string(a.text())) },
	func(b *Batch, a *arguments) { b.End(a.stream(), []uint64{a.number(), a.number()}) },
	func(b *Batch, a *arguments) {
		o := Origin{Previous: a.number(), Seq: a.number(), Stamp: int64(a.number()), Identity: string(a.text()), Pending: a.number()}
		if a.is() {
			o.Source = string(a.text())
		}
		o.Said, o.SaidA, o.SaidB = PrefaceKind(a.byte()%8), a.number(), a.number()
		b.StoreFrom(a.stream(), &o, a.text(), a.header(), a.text())
	},
	func(b *Batch, a *arguments) { b.SkipTo(a.stream(), a.number()) },
	func(b *Batch, a *arguments) {
		config, previous := normalized("R"), a.number()
		stream := command.NewIncarnation(a.index, b.BeginIntake(config, previous+1))
		for range a.byte() % 4 {
			o := Origin{Previous: previous, Seq: previous + 1 + uint64(a.byte()%3), Stamp: int64(a.number())}
			b.StoreFrom(stream, &o, []byte("r.1"), a.header(), nil)
			previous = o.Seq
		}
		state := a.consumerState()
		if a.is() {
			state.Delivered.Stream, state.Pending[previous] = previous, &server.Pending{Sequence: a.number(), Timestamp: int64(a.number())}
		}
		b.TakeConsumer(stream, &ConsumerBackup{Config: a.consumerConfig(), State: state})
		if !a.is() {
			b.EndIntake(stream, a.number())
		}
	},
	func(b *Batch, a *arguments) {
		b.TakeConsumer(a.stream(), &ConsumerBackup{Config: a.consumerConfig(), State: a.consumerState()})
	},
	func(b *Batch, a *arguments) { b.EndIntake(a.stream(), a.number()) },
	func(b *Batch, a *arguments) {
		if b.SetAccount(DefaultAccount); a.is() {
			b.SetAccount(string(a.text()))
		}
	},
	func(b *Batch, a *arguments) {
		limits := DefaultLimits
		limits.MaxStore, limits.MaxStreams = int64(a.number()), int(a.number())
		b.LimitAccount(&limits)
	},
	func(b *Batch, a *arguments) {
		if a.is() {
			b.DeleteStream(a.stream())
		}
	},
}

// FuzzBatch calls the methods of a Batch with any arguments, in any order. Whatever they
// take, Apply applies, and the state can be written down and read back: what one member
// could not apply, none could.
func FuzzBatch(f *testing.F) {
	for seed := range uint64(100) {
		f.Add(randomProgram(seed))
	}
	f.Fuzz(runProgram)
}

func TestEveryRandomBatchApplies(t *testing.T) {
	tier.Long(t)
	for seed := uint64(100); seed < 500; seed++ { // FuzzBatch has the first seeds
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runProgram(t, randomProgram(seed)) })
	}
}

func randomProgram(seed uint64) []byte {
	random, program := rand.NewChaCha8([32]byte(binary.LittleEndian.AppendUint64(make([]byte, 24), seed))), make([]byte, 600)
	_, _ = random.Read(program)
	return program
}

// runProgram builds and applies the batches that the bytes of a program stand for.
func runProgram(t *testing.T, program []byte) {
	level := drawLevel(uint64(crc32.ChecksumIEEE(program)), protocol.BaseLevel)
	m, twin := fuzzMachine(t, level), fuzzMachine(t, level)
	a := &arguments{rest: program}
	var b Batch
	b.Reset(epoch)
	b.UpdateStream(a.streamConfig())
	var results Results
	for index := uint64(2); len(a.rest) > 0 && index < 20; index++ {
		a.index = index
		for n := a.byte() % 12; n > 0; n-- {
			calls[int(a.byte())%len(calls)](&b, a)
		}
		if err := m.Apply(index, b.Bytes(), &results); err != nil {
			t.Fatal(err)
		}
		if err := twin.Apply(index, b.Bytes(), &Results{}); err != nil || twin.Digest() != m.Digest() {
			t.Fatalf("entry %d means something else to another machine: %v", index, err)
		}
		if len(results.Slots) != b.Slots() {
			t.Fatalf("%d results of %d commands", len(results.Slots), b.Slots())
		}
		b.Reset(epoch + int64(index)*int64(time.Second))
	}
	checkRestore(t, m)
}

// What does not fit into a batch any more does not spoil it.
func TestABatchThatIsFull(t *testing.T) {
	for left := range 4 {
		w := newWorld(t)
		s := w.stream("A", func(c *server.StreamConfig) { c.AllowAtomicPublish, c.AllowBatchPublish = true, true })
		for range MaxSlots - left {
			w.batch.EndFast(s.Incarnation(), "b")
		}
		w.batch.BeginAtomic(s.Incarnation())
		w.batch.Publish(s.Incarnation(), []byte("a.1"), nil, nil)
		w.batch.EndAtomic()
		w.batch.Fast(s.Incarnation(), &FastMember{ID: []byte("b"), Seq: 1, Begin: true})
		w.batch.Publish(s.Incarnation(), []byte("a.1"), nil, nil)
		expect(t, "commands", len(w.apply().Slots), MaxSlots)
	}
}

// What is said about a message of a stream that is gone is not said about the next one.
func TestPrefaceOfAMessageOfNoStream(t *testing.T) {
	w := newWorld(t)
	gone, s := w.stream("A"), w.stream("B")
	w.batch.DeleteStream(gone.Incarnation())
	w.apply()
	w.batch.Preface(PrefaceCounter, 7, uint64(BaseSequence))
	w.batch.Publish(gone.Incarnation(), []byte("a.1"), nil, nil)
	w.batch.Publish(s.Incarnation(), []byte("b.1"), nil, nil)
	expect(t, "sequence", w.apply().Slots[2].Seq, uint64(1))
}

// A configuration is one value of the durable state.
func TestConfigurationsAreBoundedInBytes(t *testing.T) {
	w := newWorld(t)
	s := w.stream("A")
	long := strings.Repeat("<", command.MaxConfigBytes/6) // six bytes each as JSON
	large := *normalized("B")
	large.Description = long
	w.batch.CreateStream(&large)
	w.batch.CreateConsumer(s.Incarnation(), &server.ConsumerConfig{Durable: "c", Description: long}, server.ActionCreate)
	for i, r := range w.apply().Slots {
		if r.Err == nil {
			t.Errorf("command %d has an effect", i)
		}
	}
}
