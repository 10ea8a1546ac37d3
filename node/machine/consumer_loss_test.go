package machine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// describeLosses prints each cause with its ranges, as in "max_age 1-5:3" for three messages from 1 to 5.
func describeLosses(losses []ConsumerLoss) string {
	var words []string
	for _, l := range losses {
		words = append(words, l.Cause.String())
		for _, r := range l.Ranges {
			words = append(words, fmt.Sprintf("%d-%d:%d", r.First, r.Last, r.Count))
		}
	}
	return strings.Join(words, " ")
}

func (w *world) lossesOf(c *Consumer) string { return describeLosses(c.Losses(w.now)) }

// The consumer has acknowledged message 1, holds message 2, and has yet to deliver the messages 3 and 4.
func TestEachCauseOfALossIsCounted(t *testing.T) {
	type step = func(w *world, s *Stream, c *Consumer)
	update := func(change func(*server.StreamConfig)) step {
		return func(w *world, _ *Stream, _ *Consumer) {
			expect(w.t, "update", w.updateStream("S", change), nil)
			w.pass(2 * time.Hour)
			w.tick()
		}
	}
	for name, test := range map[string]struct {
		then step
		want string
	}{
		"max_msgs":    {update(func(c *server.StreamConfig) { c.MaxMsgs = 1 }), "max_msgs 2-3:2"},
		"max_bytes":   {update(func(c *server.StreamConfig) { c.MaxBytes = 50 }), "max_bytes 2-3:2"},
		"per subject": {update(func(c *server.StreamConfig) { c.MaxMsgsPer, c.AllowRollup = 2, false }), "max_msgs_per_subject 2-2:1"},
		"last values": {update(func(c *server.StreamConfig) { c.MaxMsgsPer, c.AllowRollup = 1, false }), "replaced 2-3:2"},
		"max_age":     {update(func(c *server.StreamConfig) { c.MaxAge = time.Hour }), "max_age 2-4:3"},
		"a TTL": {func(w *world, s *Stream, _ *Consumer) {
			w.publish(s, "s.b", "Nats-TTL", "1s")
			w.pass(time.Minute)
			w.tick()
		}, "ttl 5-5:1"},
		"a marker": {func(w *world, s *Stream, c *Consumer) {
			update(func(c *server.StreamConfig) { c.MaxAge, c.SubjectDeleteMarkerTTL = time.Hour, time.Hour })(w, s, c)
			w.batch.End(s.incarnation, []uint64{1, 2, 3})
			w.batch.Preface(PrefaceMarker, 4, 0)
			w.publish(s, "s.a", server.JSMsgRollup, "sub", server.JSMarkerReason, "MaxAge")
		}, "max_age 2-4:3"},
		"max_deliver": {func(w *world, _ *Stream, c *Consumer) { w.ack(c, AckNak, 0, 2, 2); w.deliver(c, 0) }, "max_deliver 2-2:1"},
		"corruption":  {func(w *world, s *Stream, _ *Consumer) { w.lose(s, 1, 2, 4) }, "corruption 2-2:1 4-4:1"},
		"term":        {func(w *world, _ *Stream, c *Consumer) { w.ack(c, AckTerm, 0, 1, 1, 2, 2, 2, 2) }, "term 2-2:1"},
		"a rollup":    {func(w *world, s *Stream, _ *Consumer) { w.publish(s, "s.a", server.JSMsgRollup, "sub") }, "replaced 2-4:3"},
		"a purge": {func(w *world, s *Stream, _ *Consumer) {
			w.batch.PurgeStream(s.incarnation, server.JSApiStreamPurgeRequest{})
			w.apply()
		}, "purge 2-4:3"},
		"a delete": {func(w *world, s *Stream, _ *Consumer) { w.batch.DeleteMessage(s.incarnation, 3, false); w.apply() }, "delete 3-3:1"},
		"a reset":  {func(w *world, _ *Stream, c *Consumer) { w.batch.ResetConsumer(c.incarnation, 4); w.apply() }, "reset 2-3:2"},
		"another filter": {func(w *world, s *Stream, c *Consumer) {
			config := *c.config
			config.FilterSubject = "s.b"
			w.tryConsumer(s, server.ActionUpdate, config)
		}, "filter 3-4:2"},
	} {
		for level, want := range fromLevelOn(feature.LossCounts, "", test.want) {
			w := newWorldAt(t, level)
			s := w.stream("S", func(c *server.StreamConfig) { c.AllowRollup, c.AllowMsgTTL = true, true })
			c := w.consumer(s, server.ConsumerConfig{AckPolicy: server.AckExplicit, MaxDeliver: 1, AckWait: 100 * time.Hour})
			other := w.consumer(s, server.ConsumerConfig{Durable: "other", FilterSubject: "s.other"})
			w.publishAll(s, "s.a", "s.a", "s.a", "s.a")
			w.deliver(c, 2)
			w.ack(c, AckDone, 0, 1, 1)
			test.then(w, s, c)
			expect(t, name, w.lossesOf(w.restored().Consumer("S", "c")), want)
			expect(t, name+", at a consumer of another subject", w.lossesOf(other), "")
		}
	}
}

func TestLossesLastUntilTheyAreClearedOrADayHasPassed(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgs = 1 })
	c := w.consumer(s, server.ConsumerConfig{})
	replace := func() {
		w.batch.DeleteMessage(s.incarnation, s.LastSeq(), false)
		w.publishAll(s, "s.a")
	}
	w.publishAll(s, "s.a", "s.a")
	w.pass(23 * time.Hour)
	w.publishAll(s, "s.a")
	w.pass(23 * time.Hour)
	replace()
	expect(t, "within a day of the last loss", w.lossesOf(c), "max_msgs 1-2:2 delete 3-3:1")
	w.pass(2 * time.Hour)
	expect(t, "a day after the last loss that was not intended", w.lossesOf(c), "delete 3-3:1")
	w.publishAll(s, "s.a")
	expect(t, "after another loss", w.lossesOf(c), "max_msgs 4-4:1 delete 3-3:1")

	seen := w.index
	replace()
	expect(t, "the order is due", w.machine.WouldClear(seen), true)
	expect(t, "an order for the future is due", w.machine.WouldClear(w.index+1), false)
	w.batch.ClearLosses(seen)
	w.apply()
	expect(t, "the order is due again", w.machine.WouldClear(seen), false)
	expect(t, "the loss that the operator has not seen", w.lossesOf(w.restored().Consumer("S", "c")), "delete 3-3:1 5-5:1")
	w.batch.ClearLosses(w.index + 100)
	w.publishAll(s, "s.a")
	expect(t, "a loss in the entry that clears", w.lossesOf(c), "max_msgs 6-6:1")
}

func TestTheNearestRangesAreJoined(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	c := w.consumer(s, server.ConsumerConfig{})
	w.publishAll(s, slices.Repeat([]string{"s.a"}, 50)...)
	for _, seq := range []uint64{40, 10, 20, 30, 1, 13, 41, 50} {
		w.batch.DeleteMessage(s.incarnation, seq, false)
	}
	w.apply()
	expect(t, "ranges", w.lossesOf(c), "delete 1-20:4 30-30:1 40-41:2 50-50:1")
}

func TestGroupsOfNATSStreamingCountTheirLosses(t *testing.T) {
	for shared, purged := range map[bool]string{false: "4-7:3", true: "4-8:3"} {
		w := stanWorld{newWorld(t)}
		w.connect("c")
		if shared {
			w.stream("S", func(c *server.StreamConfig) { c.Subjects, c.MaxMsgs = []string{"ch", "other"}, 4 })
		}
		addOpen(&w.batch, "ch", StanLimits{MaxMsgs: 4})
		s := w.one().Stream
		serial := w.subscribe(StanSubscribe{Durable: "d", MaxInFlight: 2, Start: command.StartFirst})
		losses := func(m *Machine) (all string) {
			for _, g := range m.EachStanGroup() {
				all += describeLosses(m.StanLosses(g, w.now))
			}
			return all
		}
		w.fill("ch", 4)
		w.batch.StanDeliver("ch", StanBudget{Messages: 9, Bytes: 1000})
		w.batch.StanAcks([]StanAck{{Serial: serial, Seq: 1}})
		for range 3 {
			w.batch.Publish(s.incarnation, []byte("ch"), nil, nil)
		}
		w.batch.StanDeliver("ch", StanBudget{Messages: 9, Bytes: 1000}) // passes the lost messages in the same entry
		w.apply()
		expect(t, "after the limit", losses(w.machine), "max_msgs 2-3:2")
		w.batch.DeleteMessage(s.incarnation, 5, false)
		if shared {
			w.batch.Publish(s.incarnation, []byte("other"), nil, nil)
		}
		w.batch.PurgeStream(s.incarnation, server.JSApiStreamPurgeRequest{})
		w.apply()
		expect(t, "after a purge", losses(w.restored()), "max_msgs 2-3:2 purge "+purged+" delete 5-5:1")
	}
}

func TestAMessageInProgressIsHeldAndADelayedOneIsNot(t *testing.T) {
	for level, isSaved := range fromLevelOn(feature.LossCounts, false, true) {
		w := newWorldAt(t, level)
		s := w.stream("S")
		c := w.consumer(s, server.ConsumerConfig{AckPolicy: server.AckExplicit, AckWait: time.Hour})
		state := func(c *Consumer) string {
			return fmt.Sprint(c.Vitals().HeldUntil > w.now, c.Vitals().WorkedUntil > w.now)
		}
		w.publishAll(s, "s.a")
		w.deliver(c, 1)
		expect(t, "after the delivery", state(c), "true false")
		w.pass(50 * time.Minute)
		w.ack(c, AckProgress, 0, 1, 1)
		w.pass(50 * time.Minute)
		expect(t, "in progress", state(c), "true true")
		restored := w.restored()
		expect(t, "in progress after a restore", state(restored.Consumer("S", "c")) == "true true", isSaved)

		w.level = max(level, feature.LossCounts)
		w.batch.SetStamp(w.now)
		expect(t, "finalization", restored.Apply(w.index+1, w.entry(), &w.results), nil)
		w.tick()
		expect(t, "digest after the finalization", restored.Digest(), w.machine.Digest())
		w.ack(c, AckNak, 24*time.Hour, 1, 1)
		expect(t, "delayed for a day", state(c), "false false")
	}
}

func TestValuesHaveTheVersionOfTheirLevel(t *testing.T) {
	for level, want := range map[byte]byte{protocol.BaseLevel: 6, 3: 7, 5: 7, 6: 8, 7: 9, 8: 10, 9: 11, 10: 12, protocol.MaxLevel: checkpoint.Version} {
		w := newWorldAt(t, level)
		w.stream("S")
		puts, _ := w.machine.Checkpoint()
		for _, p := range puts {
			expect(t, fmt.Sprint("version at level ", level), p.Value[len(p.Value)-checkpoint.TrailerSize], want)
		}
	}
}

// everyLossCount returns the values of a consumer and of a group with losses, and the cleared index.
func everyLossCount(t *testing.T) (written []byte) {
	w := stanWorld{formatWorld(t, feature.LossCounts)}
	w.connect("c")
	addOpen(&w.batch, "ch", StanLimits{MaxMsgs: 3})
	s := w.one().Stream
	w.subscribe(StanSubscribe{})
	c := w.consumer(s, server.ConsumerConfig{AckPolicy: server.AckExplicit})
	w.batch.ClearLosses(2)
	w.fill("ch", 5)
	w.batch.Deliver(c.incarnation, 2, 0)
	w.ack(c, AckTerm, 0, 3, 1)
	w.ack(c, AckProgress, 0, 4, 2)
	puts, _ := w.machine.Checkpoint()
	for _, p := range puts {
		if kind := p.Key[0]; kind == checkpoint.KeyConsumerCount || kind >= checkpoint.KeyClearedLosses {
			written = slices.Concat(written, p.Key, p.Value)
		}
	}
	return binary.BigEndian.AppendUint64(written, w.machine.Summary())
}
