package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/protocol"
)

func letterConfig(policy server.AckPolicy) server.ConsumerConfig {
	return server.ConsumerConfig{Name: "c", Durable: "c", AckPolicy: policy, MaxDeliver: 1, Metadata: map[string]string{DeadLetterKey: "dead.s"}}
}

// letterWorld has an interest stream with four delivered messages, and the stream DEAD for their copies.
func letterWorld(t *testing.T, policy server.AckPolicy) (*world, *Consumer) {
	return letterWorldAt(t, protocol.MaxLevel, policy)
}

func letterWorldAt(t *testing.T, level byte, policy server.AckPolicy) (*world, *Consumer) {
	w := newWorldAt(t, level)
	w.stream("DEAD")
	s := w.stream("S", func(c *server.StreamConfig) { c.Retention = server.InterestPolicy })
	c := w.consumer(s, letterConfig(policy))
	w.publishAll(s, "s.a", "s.b", "s.c", "s.d")
	w.deliver(c, 4)
	return w, c
}

func (w *world) storeLetter(c *Consumer, into string, seq uint64) Result {
	w.batch.DeadLetter(c.Incarnation(), seq)
	w.batch.Publish(w.machine.Stream(into).Incarnation(), []byte("dead.s"), header(server.JSMsgId, "same"), nil)
	return w.apply().Slots[1]
}

func waitingLetters(c *Consumer) string { return fmt.Sprint(c.WaitingLetters()) }

func TestALetterHasOneCopyAndIsThenAcknowledged(t *testing.T) {
	w, c := letterWorld(t, server.AckExplicit)
	expect(t, "copy of a message that is not given up", w.storeLetter(c, "DEAD", 2).Unmet, true)
	w.ack(c, AckTerm, 0, 2, 2, 3, 3)
	w.ack(c, AckDone, 0, 1, 1, 2, 2)
	expect(t, "originals", contents(c.stream), "2:s.b 3:s.c 4:s.d")
	expect(t, "copy in another stream", w.storeLetter(c, "S", 2).Unmet, true)
	expect(t, "copy", w.storeLetter(c, "DEAD", 2).Seq, 1)
	expect(t, "second copy", w.storeLetter(c, "DEAD", 2).Unmet, true)
	w.ack(c, AckTerm, 0, 2, 2)

	w.updateStream("DEAD", func(c *server.StreamConfig) { c.MaxMsgs, c.Discard = 1, server.DiscardNew })
	expectError(t, w.storeLetter(c, "DEAD", 3).Err, server.JSStreamStoreFailedF)
	expect(t, "originals", contents(c.stream), "3:s.c 4:s.d")
	expect(t, "letters", c.DeadLetters(), DeadLetters{Subject: "dead.s", Waiting: 1, Stored: 1})
}

func TestWithAckAllOnlyTheTerminatedMessageIsALetter(t *testing.T) {
	w, c := letterWorld(t, server.AckAll)
	w.ack(c, AckTerm, 0, 2, 2)
	w.ack(c, AckDone, 0, 2, 2, 3, 3)
	w.pass(time.Minute)
	w.deliver(c, 0)
	w.ack(c, AckDone, 0, 4, 4)
	expect(t, "originals", contents(c.stream), "2:s.b 4:s.d")
	expect(t, "letters", waitingLetters(c), "[2 4]")
}

func TestACheckpointKeepsReasonsAndTheObstacle(t *testing.T) {
	w, c := letterWorld(t, server.AckExplicit)
	w.batch.Terminate(c.Incarnation(), []Ack{{Kind: AckTerm, StreamSeq: 3, ConsumerSeq: 3}}, "why")
	w.batch.HoldLetters(c.Incarnation(), "full")
	w.apply()
	blocked := w.restored().BlockedConsumers()
	expect(t, "blocked consumers", len(blocked), 1)
	letter, _ := blocked[0].Letter(3)
	expect(t, "reason", letter.Reason, "terminated: why")
	expect(t, "letters", blocked[0].DeadLetters(), DeadLetters{Subject: "dead.s", Waiting: 1, Obstacle: "full"})
}

func TestLettersThatLoseTheirMessagesAreCounted(t *testing.T) {
	for name, remove := range map[string]func(w *world, c *Consumer){
		"purge": func(w *world, c *Consumer) {
			w.batch.PurgeStream(c.stream.incarnation, server.JSApiStreamPurgeRequest{})
		},
		"purge a part": func(w *world, c *Consumer) {
			w.batch.PurgeStream(c.stream.incarnation, server.JSApiStreamPurgeRequest{Sequence: 3})
		},
		"limit": func(w *world, _ *Consumer) { w.updateStream("S", func(c *server.StreamConfig) { c.MaxMsgs = 1 }) },
		"age": func(w *world, _ *Consumer) {
			w.updateStream("S", func(c *server.StreamConfig) { c.MaxAge = time.Hour })
			w.pass(time.Hour)
		},
		"consumer": func(w *world, c *Consumer) { w.batch.DeleteConsumer(c.incarnation) },
		"stream":   func(w *world, c *Consumer) { w.batch.DeleteStream(c.stream.incarnation) },
	} {
		t.Run(name, func(t *testing.T) {
			w, c := letterWorld(t, server.AckExplicit)
			w.ack(c, AckTerm, 0, 1, 1, 2, 2)
			w.batch.HoldLetters(c.Incarnation(), "full")
			w.apply()
			remove(w, c)
			w.apply()
			expect(t, "copy", w.storeLetter(c, "DEAD", 1).Unmet, true)
			expect(t, "letters", c.DeadLetters(), DeadLetters{Subject: "dead.s", Lost: 2})
			expect(t, "blocked consumers", len(w.machine.BlockedConsumers()), 0)
			w.restored()
		})
	}
}

func TestLettersOutlastANewFilterAndAReset(t *testing.T) {
	w, c := letterWorld(t, server.AckExplicit)
	w.ack(c, AckTerm, 0, 1, 1, 3, 3)
	w.batch.ResetConsumer(c.Incarnation(), 2)
	w.apply()
	expect(t, "letters", waitingLetters(c), "[1]")
	expect(t, "delivered again", w.deliver(c, 2), "2/1/1 3/2/1")
	config := letterConfig(server.AckExplicit)
	config.FilterSubject = "s.d"
	w.tryConsumer(c.stream, server.ActionUpdate, config)
	expect(t, "originals", contents(c.stream), "1:s.a 4:s.d")
	w.storeLetter(c, "DEAD", 1)
	expect(t, "originals", contents(c.stream), "4:s.d")
	w.restored()
}

func TestAMigratedConsumerHoldsItsLettersUntilItIsUsed(t *testing.T) {
	w := newWorld(t)
	s := w.beginMigration().Stream
	w.migrate(s, nil, 1, 2)
	config := letterConfig(server.AckExplicit)
	w.batch.MigrateConsumer(s.Incarnation(), epoch, true, &ConsumerBackup{
		Config: &config, State: &server.ConsumerState{Delivered: server.SequencePair{Consumer: 1, Stream: 1}, Redelivered: map[uint64]uint64{1: 1}},
	})
	c := w.one().Consumer
	w.endMigration(s, nil)
	expect(t, "held after the migration", c.HoldsLetters(), true)
	w.deliver(c, 1)
	expect(t, "held after a delivery", c.HoldsLetters(), false)
	letter, _ := c.Letter(1)
	expect(t, "reason", letter.Reason, "max_deliver")
}

func TestBelowItsLevelTheMetadataHasNoEffect(t *testing.T) {
	w, c := letterWorldAt(t, feature.DeadLetters-1, server.AckExplicit)
	w.ack(c, AckTerm, 0, 1, 1)
	w.pass(time.Minute)
	w.deliver(c, 0)
	w.ack(c, AckDone, 0, 2, 2)
	w.batch.DeleteMessage(c.stream.incarnation, 3, false)
	expect(t, "events", len(w.apply().Events), 0)
	expect(t, "originals", contents(c.stream), "4:s.d")
	expect(t, "saved state", string(c.appendState(nil)), string(c.position.AppendState(nil)))
	w.batch.DeadLetter(c.Incarnation(), 4)
	expect(t, "the command is unknown", w.refusesBatch(), true)
}
