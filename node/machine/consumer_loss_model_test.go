package machine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/wildcard"
	"holdfast/test/tier"
)

// lossModel runs random commands against a stream with three consumers. It follows each message in plain maps, and
// checks after each entry that a message which is neither acknowledged nor open any more is counted exactly once.
// A second machine applies the same entries, and is often restored from its checkpoints.
type lossModel struct {
	*world
	random    *rand.Rand
	stream    *Stream
	subjects  map[uint64]string // of the stream's live messages
	consumers []*modelConsumer
	causes    map[losscause.Cause]bool // that have occurred

	options Options
	replica *Machine
	saved   map[string][]byte
}

type modelConsumer struct {
	*Consumer
	undelivered, letters map[uint64]bool
	inFlight             map[uint64]uint64 // the last consumer sequence
	// lost has the sequences that the current entry must count. counted has the counts before that entry.
	lost    []uint64
	counted map[losscause.Cause]uint64

	wasDelivered map[uint64]bool            // of the messages in lost
	revocable    map[uint64]losscause.Cause // counted deliveries, which an ack or a reset takes back from feature.Ledgers on
	revoked      int                        // by the last entry
}

func TestEveryMessageIsAcknowledgedOpenOrCounted(t *testing.T) {
	causes := map[losscause.Cause]bool{}
	for seed := range uint64(120) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			if seed >= 18 {
				tier.Long(t)
			}
			m := newLossModel(t, seed, causes)
			for range 300 {
				m.step()
			}
		})
	}
	expect(t, "causes that have occurred", len(causes), int(losscause.Filter)+1)
}

func newLossModel(t *testing.T, seed uint64, causes map[losscause.Cause]bool) *lossModel {
	m := &lossModel{
		world: newWorldAt(t, drawLevel(seed, feature.LossCounts)), random: rand.New(rand.NewPCG(seed, 0)), subjects: map[uint64]string{}, causes: causes,
		options: Options{BlockMessages: 8, SettleWork: 40 * int(seed/3%2)}, saved: map[string][]byte{},
	}
	m.machine, m.replica = New(m.options), New(m.options)
	m.world.stream("DEAD")
	m.stream = m.world.stream("S", func(c *server.StreamConfig) {
		c.AllowMsgTTL, c.AllowRollup = true, seed%2 == 0
		c.Retention = []server.RetentionPolicy{server.LimitsPolicy, server.LimitsPolicy, server.InterestPolicy}[seed%3]
	})
	for i := range 3 {
		config := server.ConsumerConfig{Durable: fmt.Sprint("c", i), FilterSubject: m.filter(), Metadata: map[string]string{}}
		config.AckPolicy = []server.AckPolicy{server.AckExplicit, server.AckExplicit, server.AckAll, server.AckNone}[m.random.IntN(4)]
		if config.AckPolicy != server.AckNone {
			config.MaxDeliver = 2
		}
		if config.AckPolicy == server.AckExplicit && m.random.IntN(2) == 0 {
			config.Metadata[DeadLetterKey] = "dead.s"
		}
		if config.AckPolicy == server.AckExplicit && m.random.IntN(2) == 0 {
			config.Metadata[OrderedByKey] = "subject"
		}
		m.consumers = append(m.consumers, &modelConsumer{
			Consumer: m.consumer(m.stream, config), undelivered: map[uint64]bool{}, letters: map[uint64]bool{}, inFlight: map[uint64]uint64{},
			wasDelivered: map[uint64]bool{}, revocable: map[uint64]losscause.Cause{},
		})
	}
	return m
}

func (m *lossModel) filter() string { return []string{"", "s.0.*", "s.*.1"}[m.random.IntN(3)] }

func (c *modelConsumer) wants(subject string) bool {
	return c.config.FilterSubject == "" || wildcard.Covers(c.config.FilterSubject, subject)
}

func (c *modelConsumer) open() []uint64 {
	return slices.Concat(slices.Collect(maps.Keys(c.undelivered)), slices.Collect(maps.Keys(c.inFlight)), slices.Collect(maps.Keys(c.letters)))
}

func (c *modelConsumer) forget(seq uint64) {
	delete(c.undelivered, seq)
	delete(c.inFlight, seq)
	delete(c.letters, seq)
}

func (c *modelConsumer) lose(seq uint64) {
	c.wasDelivered[seq] = !c.undelivered[seq]
	c.forget(seq)
	c.lost = append(c.lost, seq)
}

func (c *modelConsumer) revoke(applies func(seq uint64, cause losscause.Cause) bool) {
	before := len(c.revocable)
	maps.DeleteFunc(c.revocable, applies)
	c.revoked += before - len(c.revocable)
}

func (c *modelConsumer) giveUp(seq uint64) {
	if c.config.Metadata[DeadLetterKey] == "" {
		c.lose(seq)
		return
	}
	c.forget(seq)
	c.letters[seq] = true
}

func (m *lossModel) step() {
	// Expiry and cleanup get entries of their own, so that the model need not know their order within an entry.
	for due := m.machine.NextExpiry(); due != 0 && due <= m.now; due = m.machine.NextExpiry() {
		m.tick()
		m.check()
	}
	c, s := m.consumers[m.random.IntN(len(m.consumers))], m.stream
	switch n := m.random.IntN(100); {
	case n < 35:
		m.publishOne()
	case n < 55:
		m.deliverSome(c)
	case n < 72:
		m.respond(c)
	case n < 75:
		seq := pickSeq(m.random, c.letters)
		m.storeLetter(c.Consumer, "DEAD", seq)
		c.forget(seq)
	case n < 77:
		m.batch.DeleteMessage(s.incarnation, pickSeq(m.random, m.subjects), false)
		m.apply()
	case n < 78:
		m.world.lose(s, pickSeq(m.random, m.subjects))
	case n < 80:
		m.batch.PurgeStream(s.incarnation, server.JSApiStreamPurgeRequest{Subject: m.filter(), Keep: 3 * m.random.Uint64N(2)})
		m.apply()
	case n < 84:
		m.updateStream("S", func(c *server.StreamConfig) {
			c.MaxMsgs, c.MaxBytes, c.MaxMsgsPer = 8*m.random.Int64N(3), 400*m.random.Int64N(3), m.random.Int64N(6)
			c.MaxAge = time.Duration(m.random.IntN(3)) * 3 * time.Minute
		})
	case n < 87:
		m.changeConsumer(c)
	case n < 90:
		m.reset(c)
	case n < 91:
		m.batch.ClearLosses(m.index)
		m.apply()
		for _, c := range m.consumers {
			clear(c.counted)
			clear(c.revocable)
		}
	default:
		m.pass(time.Minute)
	}
	m.check()
}

func (m *lossModel) publishOne() {
	subject := fmt.Sprint("s.", m.random.IntN(2), ".", m.random.IntN(2))
	headers := map[int][]string{0: {"Nats-TTL", "30s"}, 1: {"Nats-TTL", "90s"}, 2: {server.JSMsgRollup, "sub"}, 3: {server.JSMsgRollup, "all"}}
	result := m.publish(m.stream, subject, headers[m.random.IntN(30)]...)
	if result.Err != nil {
		return
	}
	m.subjects[result.Seq] = subject
	for _, c := range m.consumers {
		if c.wants(subject) {
			c.undelivered[result.Seq] = true
		}
	}
}

func (m *lossModel) deliverSome(c *modelConsumer) {
	m.batch.Deliver(c.incarnation, m.random.IntN(4), 0)
	out := m.apply()
	for _, e := range out.Events {
		if e.Kind == EventMaxDeliveries {
			c.giveUp(e.Seq)
		}
	}
	for _, d := range out.Slots[0].Deliveries {
		c.forget(d.StreamSeq)
		if c.config.AckPolicy != server.AckNone {
			c.inFlight[d.StreamSeq] = d.ConsumerSeq
		}
	}
}

func (m *lossModel) respond(c *modelConsumer) {
	seq, kind := pickSeq(m.random, c.inFlight), []AckKind{AckDone, AckDone, AckNak, AckNak, AckTerm, AckProgress}[m.random.IntN(6)]
	if seq == 0 {
		return
	}
	number := c.FloorFor(Ack{StreamSeq: seq, ConsumerSeq: c.inFlight[seq]})
	m.ack(c.Consumer, kind, 0, seq, number)
	if kind == AckDone && c.config.AckPolicy == server.AckAll { // the worker has gone on without those that were given up
		c.revoke(func(lost uint64, cause losscause.Cause) bool { return lost < seq && cause != losscause.MaxDeliver })
	}
	_, ignored := c.Unanswered(seq) // AckAll ignores an ack at or below its floor
	if ignored {
		return
	}
	if c.config.AckPolicy == server.AckAll {
		maps.DeleteFunc(c.inFlight, func(earlier, _ uint64) bool { return earlier < seq })
	}
	if kind == AckTerm {
		c.giveUp(seq)
	} else {
		c.forget(seq)
	}
}

// changeConsumer changes the filter, and may end the dead letters.
func (m *lossModel) changeConsumer(c *modelConsumer) {
	config := *c.config
	config.FilterSubject, config.Metadata = m.filter(), maps.Clone(config.Metadata)
	if m.random.IntN(4) == 0 {
		delete(config.Metadata, DeadLetterKey)
	}
	ahead := maps.Clone(m.subjects)
	maps.DeleteFunc(ahead, func(seq uint64, _ string) bool { return c.position.Reached(seq) })
	if m.tryConsumer(m.stream, server.ActionUpdate, config).Err != nil { // messages wait for their key
		return
	}
	for seq, subject := range ahead {
		switch {
		case c.wants(subject):
			c.undelivered[seq] = true
		case c.undelivered[seq]:
			c.lose(seq)
		}
	}
	if config.Metadata[DeadLetterKey] == "" {
		for seq := range c.letters {
			c.lose(seq)
		}
	}
}

func (m *lossModel) reset(c *modelConsumer) {
	m.batch.ResetConsumer(c.incarnation, m.random.Uint64N(2)*pickSeq(m.random, m.subjects))
	from := m.one().Seq
	again := func(seq uint64) bool { return seq >= from && c.wants(m.subjects[seq]) }
	for _, seq := range c.open() {
		waitsOn := c.letters[seq] && seq < from
		if !waitsOn && !again(seq) {
			c.lose(seq)
		}
	}
	c.revoke(func(seq uint64, _ losscause.Cause) bool { return m.subjects[seq] != "" && again(seq) })
	for seq := range m.subjects {
		if again(seq) {
			c.forget(seq)
			c.undelivered[seq] = true
		}
	}
}

func (m *lossModel) check() {
	maps.DeleteFunc(m.subjects, func(seq uint64, _ string) bool { return !m.stream.messages.Index().Has(seq) })
	for _, c := range m.consumers {
		for _, seq := range c.open() {
			if m.subjects[seq] == "" {
				c.lose(seq)
			}
		}
		pending, unacked := c.Backlog()
		expect(m.t, "open messages", fmt.Sprint(pending, unacked, c.DeadLetters().Waiting), fmt.Sprint(len(c.undelivered), len(c.inFlight), len(c.letters)))

		added, uncovered, counted := 0, slices.Clone(c.lost), map[losscause.Cause]uint64{}
		for _, count := range c.counted {
			added -= int(count)
		}
		for _, l := range c.Losses(m.now) {
			m.causes[l.Cause], counted[l.Cause] = true, l.Count
			added += int(l.Count)
			if l.Count <= c.counted[l.Cause] {
				continue
			}
			for _, seq := range c.lost { // the model does not know the cause of a removal
				if c.wasDelivered[seq] && c.losses.MayRevoke(l.Cause, seq) {
					c.revocable[seq] = l.Cause
				}
			}
			for _, r := range l.Ranges {
				uncovered = slices.DeleteFunc(uncovered, func(seq uint64) bool { return r.First <= seq && seq <= r.Last })
			}
		}
		if added != len(c.lost)-c.revoked || len(uncovered) > 0 {
			m.t.Fatalf("entry %d: %s has lost %v, has got %d back, and went from %v to %s", m.index, c.name, c.lost, c.revoked, c.counted, m.lossesOf(c.Consumer))
		}
		c.lost, c.revoked, c.counted = nil, 0, counted
	}
	m.checkReplica()
}

func (m *lossModel) checkReplica() {
	var out Results
	for index := m.replica.Applied() + 1; index <= m.index; index++ {
		expect(m.t, "error of the replica", m.replica.Apply(index, m.entries[index], &out), nil)
	}
	if m.random.IntN(8) > 0 {
		return
	}
	puts, deletes := m.replica.Checkpoint()
	for _, key := range deletes {
		delete(m.saved, string(key))
	}
	for _, p := range puts {
		m.saved[string(p.Key)] = p.Value
	}
	restored, err := Restore(m.options, m.replica.Applied(), 0, m.replica.Stamp(), func(yield func(key, value []byte) error) error {
		for key, value := range m.saved {
			expect(m.t, "error of a value", yield([]byte(key), value), nil)
		}
		return nil
	})
	expect(m.t, "error of the restore", err, nil)
	m.replica = restored
	expect(m.t, "digest of the replica", restored.Digest(), m.machine.Digest())
	expect(m.t, "summary of the replica", restored.Summary(), m.machine.Summary())
}
