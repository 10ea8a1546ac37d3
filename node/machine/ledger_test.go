package machine

import (
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/protocol"
)

func describeLedger(l Ledger) string {
	text := ""
	for _, name := range slices.Sorted(maps.Keys(l.Former)) {
		text += fmt.Sprintf("%q: %s; ", name, describeLosses(l.Former[name]))
	}
	for _, r := range l.Refused {
		text += fmt.Sprintf("refused %s %d; ", r.Cause, r.Count)
	}
	return text + describeLosses(l.Unclaimed)
}

func (w *world) ledgerOf(s *Stream) string { return describeLedger(s.Ledger(w.now)) }

func (w *world) removeInactive(c *Consumer) {
	w.batch.RemoveInactive(c.incarnation)
	w.apply()
}

var jobWorker = server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit, MaxDeliver: 1, AckWait: time.Minute}

// Each job that was published is done, open, refused or lost, and only one of these. The worker acknowledges at any time.
func TestAWorkQueueAccountsForEveryJobExactlyOnce(t *testing.T) {
	for seed := range uint64(40) {
		w, random := newWorldAt(t, drawLevel(seed, feature.Ledgers)), rand.New(rand.NewPCG(seed, 0))
		s := w.stream("S", func(c *server.StreamConfig) {
			c.Retention, c.MaxMsgs, c.MaxAge = server.WorkQueuePolicy, 12, 10*time.Minute
			c.Discard = []server.DiscardPolicy{server.DiscardOld, server.DiscardNew}[seed%2]
		})
		c, held := w.consumer(s, jobWorker), map[uint64]uint64{}
		var published, done uint64
		publish := func() {
			// From feature.Outcomes on, the ledger leaves a refused job to its publisher.
			if w.publish(s, "s.a").Err == nil || w.level < feature.Outcomes {
				published++
			}
		}
		for step := range 400 {
			switch n := random.IntN(100); {
			case n < 35:
				publish()
			case n < 60:
				w.batch.Deliver(c.incarnation, 3, 0)
				for _, d := range w.one().Deliveries {
					held[d.StreamSeq] = d.ConsumerSeq
				}
			case n < 85 && len(held) > 0:
				seq := pickSeq(random, held)
				w.ack(c, AckDone, 0, seq, held[seq], seq, held[seq])
				delete(held, seq)
				done++
			case n < 96:
				w.pass(time.Minute)
			case n < 98:
				w.batch.ResetConsumer(c.incarnation, 1)
				w.apply()
				clear(held)
			default:
				w.removeInactive(c)
				for range random.IntN(8) {
					publish()
				}
				c = w.consumer(s, jobWorker)
				clear(held)
			}
			pending, unacked := c.Backlog()
			sum := done + pending + uint64(unacked)
			for _, l := range slices.Concat(c.Losses(w.now), s.LossesOf("", w.now)) {
				sum += l.Count
			}
			if sum != published {
				t.Fatalf("seed %d, step %d: %d of %d; %d are done; %s; %s", seed, step, sum, published, done, w.lossesOf(c), w.ledgerOf(s))
			}
		}
		expect(t, "summary after a restore", w.restored().Summary(), w.machine.Summary())
	}
}

func TestALateAckTakesBackOnlyItsOwnLoss(t *testing.T) {
	for level, want := range fromLevelOn(feature.Ledgers, "max_deliver 2-4:3", "max_deliver 2-4:2") {
		w := newWorldAt(t, level)
		s := w.stream("S")
		c := w.consumer(s, jobWorker)
		giveUp := func(count int) {
			w.publishAll(s, slices.Repeat([]string{"s.a"}, count)...)
			w.deliver(c, count)
			w.pass(time.Hour)
			w.deliver(c, 0)
		}
		giveUp(1)
		w.batch.ClearLosses(w.index)
		giveUp(3)
		w.ack(c, AckDone, 0, 1, 1, 3, 3, 3, 3)
		expect(t, "losses", w.lossesOf(w.restored().Consumer("S", "c")), want)
	}
}

// A reset asks for the work again, as after a fault of the worker. So the first ack no longer says that it is done.
func TestAResetOpensAcknowledgedMessagesAgain(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgs = 3 })
	c := w.consumer(s, jobWorker)
	w.publishAll(s, "s.a", "s.a", "s.a")
	w.deliver(c, 3)
	w.ack(c, AckDone, 0, 1, 1, 2, 2, 3, 3)
	w.batch.ResetConsumer(c.incarnation, 2)
	w.apply()
	w.deliver(c, 1)
	w.ack(c, AckDone, 0, 2, 1)
	w.publishAll(s, "s.a", "s.a", "s.a")
	expect(t, "only the message without a second ack is lost", w.lossesOf(c), "max_msgs 3-3:1")
}

func TestAGivenUpMessageThatBecomesADeadLetterIsNoLoss(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	c := w.consumer(s, jobWorker)
	w.publishAll(s, "s.a", "s.a")
	w.deliver(c, 2)
	w.pass(time.Hour)
	w.deliver(c, 0)
	w.batch.DeleteMessage(s.incarnation, 1, false)
	w.apply()
	config := *c.config
	config.Metadata = map[string]string{DeadLetterKey: "dead.s"}
	w.tryConsumer(s, server.ActionUpdate, config)
	expect(t, "losses and letters", w.lossesOf(c)+waitingLetters(c), "max_deliver 1-1:1[2]")
}

func TestARemovedConsumerLeavesItsLosses(t *testing.T) {
	const left = `"c": max_msgs 1-1:1 inactive_threshold 2-3:2; `
	for name, test := range map[string]struct {
		retention       server.RetentionPolicy
		config          server.ConsumerConfig
		byRequest       bool
		want, recreated string
	}{
		"interest":        {server.InterestPolicy, jobWorker, false, left, "max_msgs 1-1:1 inactive_threshold 2-3:2"},
		"limits":          {server.LimitsPolicy, jobWorker, false, left, "max_msgs 1-1:1"},
		"by request":      {server.InterestPolicy, jobWorker, true, `"c": max_msgs 1-1:1 consumer_deleted 2-3:2; `, "max_msgs 1-1:1 consumer_deleted 2-3:2"},
		"work queue":      {server.WorkQueuePolicy, jobWorker, false, `"c": max_msgs 1-1:1; `, "max_msgs 1-1:1"},
		"one that looked": {server.LimitsPolicy, server.ConsumerConfig{Name: "c", AckPolicy: server.AckExplicit}, false, "", ""},
	} {
		w := newWorld(t)
		s := w.stream("S", func(c *server.StreamConfig) { c.Retention, c.MaxMsgs = test.retention, 2 })
		c := w.consumer(s, test.config)
		w.publishAll(s, "s.a", "s.a", "s.a")
		if test.byRequest {
			w.batch.DeleteConsumer(c.incarnation)
			w.apply()
		} else {
			w.removeInactive(c)
		}
		expect(t, name, w.ledgerOf(w.restored().Stream("S")), test.want)
		c = w.consumer(s, test.config)
		expect(t, name+", created again", w.lossesOf(c)+w.ledgerOf(s), test.recreated)
		w.batch.ClearLossesOf(s.incarnation, "c", w.index)
		w.apply()
		expect(t, name+", cleared", w.lossesOf(c), "")
	}
}

func TestTheJobsOfAnInactiveConsumerCountOnlyWhenTheQueueRemovesThem(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.Retention, c.MaxMsgs = server.WorkQueuePolicy, 3 })
	c := w.consumer(s, jobWorker)
	w.publishAll(s, "s.a", "s.a", "s.a")
	w.removeInactive(c)
	expect(t, "while the queue has the jobs", w.ledgerOf(s), "")
	w.publishAll(s, "s.a", "s.a")
	expect(t, "after it has removed two", w.ledgerOf(s), "max_msgs 1-2:2")
}

func TestAConsumerWithAcksThatOutlivesItsClientIsAWorker(t *testing.T) {
	const week = 7 * 24 * time.Hour
	for name, test := range map[string]struct {
		config server.ConsumerConfig
		works  bool
	}{
		"explicit acks":         {server.ConsumerConfig{Name: "c", AckPolicy: server.AckExplicit, InactiveThreshold: week}, true},
		"acks for all":          {server.ConsumerConfig{Name: "c", AckPolicy: server.AckAll, InactiveThreshold: time.Minute}, true},
		"no acks":               {server.ConsumerConfig{Name: "c", AckPolicy: server.AckNone, InactiveThreshold: week}, false},
		"the default threshold": {server.ConsumerConfig{Name: "c", AckPolicy: server.AckExplicit}, false},
		"a pager":               {server.ConsumerConfig{Name: "stream_pager_1", AckPolicy: server.AckExplicit, InactiveThreshold: week}, false},
	} {
		for level, lasts := range fromLevelOn(feature.LastingWorkers, false, true) {
			w := newWorldAt(t, level)
			s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgs = 2 })
			c := w.consumer(s, test.config)
			w.publishAll(s, "s.a", "s.a", "s.a")
			expect(t, name+": it is a worker", c.IsWorker(), test.works)
			w.removeInactive(c)
			left := ""
			if test.works && lasts {
				left = `"c": max_msgs 1-1:1 inactive_threshold 2-3:2; `
			}
			expect(t, fmt.Sprint(name, ": the ledger at level ", level), w.ledgerOf(w.restored().Stream("S")), left)
		}
	}
}

func TestThePagerOfTheNATSCLIOnlyLooks(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgs = 1 })
	c := w.consumer(s, server.ConsumerConfig{Durable: "stream_pager_4711798613", AckPolicy: server.AckExplicit, InactiveThreshold: time.Hour})
	w.publishAll(s, "s.a", "s.a", "s.a")
	expect(t, "it is a worker", c.IsWorker(), false)
	w.batch.DeleteConsumer(c.incarnation)
	w.apply()
	expect(t, "what it leaves", w.ledgerOf(s), "")
}

func TestDeadLettersFromBeforeTheLedgerCountWhenTheyAreLost(t *testing.T) {
	w := newWorldAt(t, feature.Ledgers-1)
	a, _, dead := giveUpLetters(w)
	w.publish(dead, "dead.other")
	w.reachLevel(protocol.MaxLevel)
	expect(t, "letters", fmt.Sprint(a.StoredLetters(), w.restored().Consumer("S", "b").StoredLetters()), "2 2")
	w.pass(2 * time.Hour)
	w.tick()
	expect(t, "expired letters", fmt.Sprint(w.ledgerOf(dead), " ", a.StoredLetters()), "max_age 1-4:4 0")
}

func TestTheOldestFormerConsumersAreFoldedIntoOne(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	w.publishAll(s, "s.a")
	for i := range 40 {
		w.removeInactive(w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", i), AckPolicy: server.AckExplicit}))
	}
	former := w.restored().Stream("S").Ledger(w.now).Former
	expect(t, "names, and the folded losses", fmt.Sprint(len(former), " ", describeLosses(former[""])), "33 inactive_threshold 1-1:8")

	w.batch.DeleteStream(s.incarnation)
	w.apply()
	_, deletes := w.machine.Checkpoint()
	expect(t, "the ledger is deleted", slices.ContainsFunc(deletes, func(key []byte) bool { return key[0] == checkpoint.KeyLedger }), true)
}

func TestAStreamCountsItsRefusalsButNoFailedCondition(t *testing.T) {
	const all = "refused max_msgs 2; refused max_msg_size 1; refused headers 1; "
	for _, test := range []struct {
		level             byte
		isUnheard         bool
		counted, refusing string
	}{
		{level: feature.Ledgers - 1},
		{level: feature.Ledgers, counted: all},
		{level: protocol.MaxLevel, refusing: "refused headers 1; refused max_msg_size 1; refused max_msgs 2; "}, // the publisher has got the errors
		{level: protocol.MaxLevel, isUnheard: true, counted: all},
	} {
		w := newWorldAt(t, test.level)
		s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgs, c.MaxMsgSize, c.Discard = 1, 100, server.DiscardNew })
		publish := func(headers ...string) {
			if test.isUnheard {
				w.batch.SentBy(SenderUnheard, 1)
			}
			w.publish(s, "s.a", headers...)
		}
		publish(server.JSMsgId, "1")
		publish(server.JSMsgId, "1")
		publish(server.JSExpectedLastSeq, "7")
		publish("Nats-TTL", "1s")
		publish("Long", string(make([]byte, 100)))
		publish()
		publish()
		expect(t, "refusals", w.ledgerOf(w.restored().Stream("S")), test.counted)
		expect(t, "refusals that go on", describeLedger(Ledger{Refused: s.Ledger(w.now).Refusing}), test.refusing)
		w.pass(25 * time.Hour)
		expect(t, "a day later", w.ledgerOf(s), "")
	}
}

// giveUpLetters lets the consumers a and b give up two messages each, and stores the letters in turns.
func giveUpLetters(w *world) (a, b *Consumer, dead *Stream) {
	dead = w.stream("DEAD", func(c *server.StreamConfig) { c.MaxAge = time.Hour })
	s := w.stream("S")
	w.publishAll(s, "s.a", "s.a")
	add := func(name string) *Consumer {
		c := w.consumer(s, server.ConsumerConfig{Durable: name, AckPolicy: server.AckExplicit, Metadata: map[string]string{DeadLetterKey: "dead.s"}})
		w.deliver(c, 2)
		w.ack(c, AckTerm, 0, 1, 1, 2, 2)
		return c
	}
	a, b = add("a"), add("b")
	for seq := range uint64(2) {
		w.storeLetter(a, "DEAD", seq+1)
		w.storeLetter(b, "DEAD", seq+1)
	}
	return a, b, dead
}

func TestAStreamKnowsWhoseDeadLettersItHasAndLoses(t *testing.T) {
	w := newWorld(t)
	a, b, dead := giveUpLetters(w)
	w.batch.DeleteMessage(dead.incarnation, 1, false)
	w.batch.DeleteMessage(dead.incarnation, 3, false)
	w.apply()
	restored := w.restored()
	expect(t, "letters", fmt.Sprint(restored.Consumer("S", "a").StoredLetters(), restored.Consumer("S", "b").StoredLetters()), "0 2")
	w.removeInactive(b)
	expect(t, "letters of removed consumers", fmt.Sprint(maps.Collect(dead.OrphanedLetters())), "map[[S b]:2]")
	w.pass(2 * time.Hour)
	w.tick()
	expect(t, "expired letters", fmt.Sprint(w.ledgerOf(dead), " ", a.StoredLetters(), dead.Ledger(w.now).Unclaimed[0].Delivered), "max_age 2-2:1 4-4:1 0 2")
}

func TestTheCopyOfALetterIsConfirmedForThatMessageOnly(t *testing.T) {
	w, c := letterWorld(t, server.AckExplicit)
	c.WatchLetter(1)
	c.WatchLetter(2)
	w.ack(c, AckDone, 0, 1, 1)
	w.ack(c, AckTerm, 0, 2, 2, 3, 3)
	w.batch.DeleteMessage(c.stream.incarnation, 3, false)
	w.apply()
	w.storeLetter(c, "DEAD", 2)
	expect(t, "copied", fmt.Sprint(c.WatchLetter(1), c.WatchLetter(2)), "false true")
}

func TestOnlyABucketOrALimitOfOneReplacesValues(t *testing.T) {
	const replaced = "replaced 1-1:1"
	for name, cause := range map[string]string{"S": "max_msgs_per_subject 1-1:1", "KV_b": replaced} {
		for level, want := range fromLevelOn(feature.Ledgers, replaced, cause) { // level 6 takes each stream with rollups for a bucket
			w := newWorldAt(t, level)
			s := w.stream(name, func(c *server.StreamConfig) { c.Subjects, c.MaxMsgsPer, c.AllowRollup = []string{"s.a"}, 2, true })
			c := w.consumer(s, jobWorker)
			w.publishAll(s, "s.a", "s.a", "s.a")
			expect(t, fmt.Sprint(name, " at level ", level), w.lossesOf(c), want)
		}
	}
}

// everyLedgerFormat returns the commands about ledgers, and the values that they leave.
func everyLedgerFormat(t *testing.T) (written []byte) {
	w := formatWorld(t, feature.Ledgers)
	a, _, dead := giveUpLetters(w)
	s := a.stream
	former, present := w.consumer(s, jobWorker), w.consumer(s, server.ConsumerConfig{Durable: "d", AckPolicy: server.AckExplicit, MaxDeliver: 1})
	for range 2 {
		w.deliver(former, 1)
		w.deliver(present, 1)
		w.pass(time.Minute)
	}
	w.batch.RemoveInactive(former.incarnation)
	w.batch.CountRefusals(dead.incarnation, Refusals{NoSpace: 1, NoMemory: 2, Overload: 3, Rights: 4})
	w.batch.ClearLossesOf(s.incarnation, "a", 1)
	w.batch.NoteSmallPull(present.incarnation, 100)
	written = slices.Clone(w.batch.Bytes()[9:])
	w.apply()
	puts, _ := w.machine.Checkpoint()
	for _, p := range puts {
		if kind := p.Key[0]; kind == checkpoint.KeyConsumerCount || kind == checkpoint.KeyLedger {
			written = slices.Concat(written, p.Key, p.Value)
		}
	}
	return binary.BigEndian.AppendUint64(written, w.machine.Summary())
}
