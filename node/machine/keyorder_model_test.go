package machine

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/test/tier"
)

// keyModel runs random commands against a consumer with keys, and keeps the state of every message in plain
// maps. A second machine, with other blocks, applies the same entries and is often restored from its checkpoints.
type keyModel struct {
	*world
	random   *rand.Rand
	consumer *Consumer
	stepwise bool // the searches need several entries

	keys        map[uint64]string // of all messages that the consumer wants
	undelivered map[uint64]bool
	inFlight    map[uint64]uint64 // the first consumer sequence
	letters     map[uint64]bool

	replica *Machine
	saved   map[string][]byte
}

func TestKeyOrderAgreesWithAModel(t *testing.T) {
	for seed := range uint64(96) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if seed%7 != 0 { // every seventh seed still has each setting
				tier.Long(t)
			}
			k := newKeyModel(t, seed)
			for range 400 {
				k.step()
				k.checkState()
				k.checkReplica()
			}
		})
	}
}

func newKeyModel(t *testing.T, seed uint64) *keyModel {
	k := &keyModel{
		world: newWorldAt(t, drawLevel(seed, feature.KeyOrderFilters)), random: rand.New(rand.NewPCG(seed, 0)), stepwise: seed&1 != 0, saved: map[string][]byte{},
		keys: map[uint64]string{}, undelivered: map[uint64]bool{}, inFlight: map[uint64]uint64{}, letters: map[uint64]bool{},
	}
	k.machine, k.replica = New(k.options(8)), New(k.options(200))
	k.stream("DEAD")
	s := k.stream("S", func(c *server.StreamConfig) {
		c.Retention = []server.RetentionPolicy{server.LimitsPolicy, server.InterestPolicy, server.WorkQueuePolicy}[seed%3]
	})
	config := orderedBy([]string{"subject", "subject:2"}[seed>>1&1])
	config.MaxDeliver, config.MaxAckPending = 3, []int{-1, 4}[seed>>2&1]
	config.FilterSubjects = [][]string{nil, {"s.*.0", "s.*.1"}}[seed>>3&1]
	if seed>>4&1 != 0 {
		config.Metadata[DeadLetterKey] = "dead.s"
	}
	k.consumer = k.world.consumer(s, config)
	return k
}

func (k *keyModel) options(block int) Options {
	if k.stepwise {
		return Options{BlockMessages: block, SettleWork: 2}
	}
	return Options{BlockMessages: block}
}

// pickSeq returns one of a map's sequences, or 0.
func pickSeq[V any](random *rand.Rand, from map[uint64]V) uint64 {
	if len(from) == 0 {
		return 0
	}
	return slices.Sorted(maps.Keys(from))[random.IntN(len(from))]
}

func (k *keyModel) step() {
	c, s := k.consumer, k.consumer.stream
	switch n := k.random.IntN(100); {
	case n < 20:
		k.publishSome()
	case n < 50:
		k.deliverSome()
	case n < 80:
		k.answerSome()
	case n < 88:
		seq := pickSeq(k.random, k.letters)
		expect(k.t, "a letter is refused", k.storeLetter(c, "DEAD", seq).Unmet, seq == 0)
		delete(k.letters, seq)
	case n < 94:
		k.batch.DeleteMessage(s.incarnation, []uint64{pickSeq(k.random, k.undelivered), pickSeq(k.random, k.inFlight), pickSeq(k.random, k.letters)}[n%3], false)
		k.applyRemoval()
	case n < 96:
		k.batch.PurgeStream(s.incarnation, server.JSApiStreamPurgeRequest{Subject: []string{"", "s.1.*", "s.2.0"}[k.random.IntN(3)], Keep: 5 * k.random.Uint64N(3)})
		k.applyRemoval()
	case n < 99:
		k.pass(time.Minute)
	default:
		k.reset()
	}
}

func (k *keyModel) publishSome() {
	for range k.random.IntN(10) {
		device, kind := k.random.IntN(1+k.random.IntN(8)), k.random.IntN(3)
		key := fmt.Sprint("s.", device, ".", kind)
		seq := k.publish(k.consumer.stream, key).Seq
		if k.consumer.config.Metadata[OrderedByKey] != "subject" {
			key = fmt.Sprint(device)
		}
		if kind < 2 || k.consumer.config.FilterSubjects == nil {
			k.keys[seq], k.undelivered[seq] = key, true
		}
	}
}

// free returns the first undelivered message of each key that no message holds.
func (k *keyModel) free() (seqs []uint64) {
	if len(k.inFlight) == k.consumer.config.MaxAckPending {
		return nil
	}
	busy := map[string]bool{}
	for _, seq := range slices.AppendSeq(slices.Collect(maps.Keys(k.inFlight)), maps.Keys(k.letters)) {
		busy[k.keys[seq]] = true
	}
	for _, seq := range slices.Sorted(maps.Keys(k.undelivered)) {
		if !busy[k.keys[seq]] {
			seqs, busy[k.keys[seq]] = append(seqs, seq), true
		}
	}
	return seqs
}

func (k *keyModel) deliverSome() {
	wanted := k.random.IntN(8)
	k.batch.Deliver(k.consumer.incarnation, wanted, 0)
	results := k.apply()
	for _, e := range results.Events {
		if e.Kind == EventMaxDeliveries {
			k.giveUp(e.Seq)
		}
	}
	for _, d := range results.Slots[0].Deliveries {
		if wanted--; k.inFlight[d.StreamSeq] != 0 {
			continue
		}
		if at := slices.Index(k.free(), d.StreamSeq); at < 0 || at > 0 && !k.stepwise || d.Deliveries != 1 {
			k.t.Fatalf("delivered %+v, but these are free: %v", d, k.free())
		}
		delete(k.undelivered, d.StreamSeq)
		k.inFlight[d.StreamSeq] = d.ConsumerSeq
	}
	if wanted > 0 && !k.stepwise {
		expect(k.t, "left by a Deliver", len(k.free()), 0)
	}
}

func (k *keyModel) giveUp(seq uint64) {
	if delete(k.inFlight, seq); k.consumer.hasLetters() {
		k.letters[seq] = true
	}
}

func (k *keyModel) answerSome() {
	acks := []Ack{{Kind: AckDone, StreamSeq: pickSeq(k.random, k.undelivered)}} // a late ack from before a reset has no effect
	for range min(k.random.IntN(6), len(k.inFlight)) {
		seq := pickSeq(k.random, k.inFlight)
		a := Ack{Kind: []AckKind{AckDone, AckDone, AckDone, AckDone, AckTerm, AckNak, AckProgress}[k.random.IntN(7)], StreamSeq: seq, ConsumerSeq: k.inFlight[seq]}
		switch acks = append(acks, a); a.Kind {
		case AckDone:
			delete(k.inFlight, seq)
		case AckTerm:
			k.giveUp(seq)
		}
	}
	k.batch.Acks(k.consumer.incarnation, acks)
	k.apply()
}

func (k *keyModel) live(seq uint64) bool { return k.consumer.stream.messages.Index().Has(seq) }

func (k *keyModel) applyRemoval() {
	k.apply()
	for seq := range k.keys {
		if !k.live(seq) {
			delete(k.undelivered, seq)
			delete(k.inFlight, seq)
			delete(k.letters, seq)
		}
	}
}

func (k *keyModel) reset() {
	k.batch.ResetConsumer(k.consumer.incarnation, 0)
	from := k.one().Seq
	clear(k.inFlight)
	for seq := range k.keys {
		if seq >= from && k.live(seq) {
			k.undelivered[seq] = true
			delete(k.letters, seq)
		}
	}
}

func (k *keyModel) checkState() {
	c, state := k.consumer, k.consumer.State()
	expect(k.t, "pending and unacknowledged", fmt.Sprint(state.NumPending, state.NumAckPending), fmt.Sprint(len(k.undelivered), len(k.inFlight)))
	floor := state.Delivered
	for seq, first := range k.inFlight {
		floor.Stream, floor.Consumer = min(floor.Stream, seq-1), min(floor.Consumer, first-1)
	}
	for seq := range k.undelivered {
		floor.Stream = min(floor.Stream, seq-1)
		expect(k.t, "the stream keeps an undelivered message", k.live(seq), true)
	}
	exact := !k.stepwise && len(k.letters) == 0
	if got := state.AckFloor; got.Consumer != floor.Consumer || got.Stream > floor.Stream || exact && got.Stream != floor.Stream {
		k.t.Fatalf("the floor is %+v, want %+v", got, floor)
	}
	if !c.Searching() {
		expect(k.t, "a message is ready", c.Ready(0) > 0, len(k.free()) > 0)
	}
	if !k.stepwise {
		var upcoming []uint64
		c.Upcoming(0, func(u Upcoming) bool { upcoming = append(upcoming, u.Seq); return true })
		expect(k.t, "upcoming", fmt.Sprint(upcoming, c.Searching()), fmt.Sprint(k.free()[:min(len(k.free()), c.Ready(0))], false))
	}
}

func (k *keyModel) checkReplica() {
	var err error
	for index := k.replica.Applied() + 1; index <= k.index && err == nil; index++ {
		err = k.replica.Apply(index, k.entries[index], &Results{})
	}
	if err == nil && k.random.IntN(4) == 0 {
		k.replica, err = k.restartReplica()
	}
	expect(k.t, "the replica's error", err, nil)
	expect(k.t, "the replica", fmt.Sprint(k.replica.Digest(), k.replica.Summary(), k.replica.Consumer("S", "c").BlockedKeys()),
		fmt.Sprint(k.machine.Digest(), k.machine.Summary(), k.consumer.BlockedKeys()))
}

func (k *keyModel) restartReplica() (*Machine, error) {
	puts, deletes := k.replica.Checkpoint()
	for _, key := range deletes {
		delete(k.saved, string(key))
	}
	for _, p := range puts {
		k.saved[string(p.Key)] = slices.Clone(p.Value)
	}
	return Restore(k.options(200), k.index, 0, k.replica.Stamp(), func(yield func(key, value []byte) error) (err error) {
		for key, value := range k.saved {
			err = errors.Join(err, yield([]byte(key), value))
		}
		return err
	})
}
