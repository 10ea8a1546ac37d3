package machine

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// lose declares messages lost.
func (w *world) lose(s *Stream, seqs ...uint64) {
	for _, seq := range seqs {
		stored, _ := s.Message(seq)
		w.batch.Lose(&Reference{Stream: s.incarnation, Number: seq, Location: stored.Location})
	}
	w.apply()
}

func everyLossCommand() []byte {
	var b Batch
	b.Reset(epoch)
	b.NoteOffset(1)
	b.Lose(&Reference{Stream: 0x123456, Number: 2, Location: Location{Index: 3}})
	b.Lose(&Reference{Account: "ACCOUNT", Number: 4})
	b.ClearLosses(5)
	return b.Bytes()
}

func everyLossValue(t *testing.T) (written []byte) {
	w := newWorldAt(t, protocol.BaseLevel)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgsPer = 5 })
	w.publishAll(s, "s.a", "s.b", "s.c", "s.d", "s.c")
	w.level = feature.Losses
	w.batch.NoteOffset(6)
	w.lose(s, 1, 2, 5)
	puts, _ := w.machine.Checkpoint()
	for _, p := range puts {
		if kind := p.Key[0]; kind == checkpoint.KeyLosses || kind == checkpoint.KeyStreamState || kind == checkpoint.KeyCalendar {
			written = slices.Concat(written, p.Key, p.Value)
		}
	}
	return binary.BigEndian.AppendUint64(written, s.messages.Count())
}

func TestALostMessageLeavesASealedStreamAndItsConsumerGoesOn(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	c := w.consumer(s, server.ConsumerConfig{Durable: "c", AckPolicy: server.AckExplicit, MaxAckPending: 1})
	w.publishAll(s, "s.a", "s.b", "s.c", "s.d")
	w.deliver(c, 1)
	expect(t, "sealing", w.updateStream("S", func(c *server.StreamConfig) { c.Sealed = true }), nil)
	w.lose(s, 3, 1, 2)
	expect(t, "messages", contents(s), "4:s.d")
	w.batch.Deliver(c.incarnation, 1, 1<<20)
	expect(t, "next delivery", w.one().Deliveries[0].StreamSeq, 4)
	expect(t, "sequences", fmt.Sprint(w.restored().Losses().Streams[0].Sequences), "[{1 3}]")
}

func TestALossSparesAMessageThatIsInAnotherEntry(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	w.publishAll(s, "s.a")
	w.batch.Lose(&Reference{Stream: s.incarnation, Number: 1, Location: Location{Index: w.machine.Applied() - 1}})
	w.lose(s, 2)
	expect(t, "messages", contents(s), "1:s.a")
	expect(t, "alarm", w.machine.Losses().Index, 0)
}

func TestALossNeedsLevel4(t *testing.T) {
	w := newWorldAt(t, feature.Losses-1)
	w.batch.ClearLosses(1)
	expect(t, "refused", w.refusesBatch(), true)
}

func TestAnOlderValueOfALostKeyIsNotCurrent(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgsPer = 5 })
	w.publishAll(s, "s.b", "s.b", "s.a", "s.a")
	w.lose(s, 1, 4)
	expect(t, "history", contents(s), "2:s.b 3:s.a")
	expect(t, "named keys", fmt.Sprint(w.machine.Losses().Streams[0].Subjects), "[s.a]")
	for _, s := range []*Stream{s, w.restored().Stream("S")} {
		_, found := s.Last("s.a")
		expect(t, "the key has a value", found, false)
		last, _ := s.Last("s.*")
		expect(t, "last of all keys", last.Seq, 2)
		each, _ := s.LastOfEach([]string{"s.>"}, 4, 9)
		expect(t, "last of each key", fmt.Sprint(each), "[{2 s.b}]")
	}
	for i, policy := range []server.DeliverPolicy{server.DeliverLast, server.DeliverLastPerSubject} {
		c := w.consumer(s, server.ConsumerConfig{Durable: fmt.Sprint("c", i), DeliverPolicy: policy, FilterSubject: "s.a", AckPolicy: server.AckExplicit})
		expect(t, "deliveries to a watcher", w.deliver(c, 9), "")
	}
	expectError(t, w.publish(s, "s.a", server.JSExpectedLastSubjSeq, "3").Err, server.JSStreamWrongLastSequenceErrF)
	expect(t, "creating the key", w.publish(s, "s.a", server.JSExpectedLastSubjSeq, "0").Seq, 5)
	last, _ := s.Last("s.a")
	expect(t, "new value", last.Seq, 5)
}

func TestALossEndsALetterAndASchedule(t *testing.T) {
	w, c := letterWorld(t, server.AckExplicit)
	w.ack(c, AckTerm, 0, 2, 2)
	w.lose(c.stream, 2)
	expect(t, "letters", c.DeadLetters(), DeadLetters{Subject: "dead.s", Lost: 1})

	s := w.stream("T", func(c *server.StreamConfig) { c.AllowMsgSchedules = true })
	w.batch.Preface(PrefaceSchedule, uint64(epoch)+1, uint64(ScheduleFine))
	w.publish(s, "t.when", "Nats-Schedule", "@at 2100-01-01T00:00:00Z", "Nats-Schedule-Target", "t.target")
	expect(t, "due before", s.NextSchedule(), epoch+1)
	w.lose(s, 1)
	expect(t, "due after", s.NextSchedule(), 0)
}

func TestAChannelGoesOnAfterALoss(t *testing.T) {
	w := newStanWorld(t, StanLimits{})
	w.fill("ch", 3)
	w.trySubscribe(StanSubscribe{Inbox: "i", MaxInFlight: 1, Start: command.StartFirst})
	next := func() uint64 {
		w.batch.StanDeliver("ch", StanBudget{Messages: 9, Bytes: 1000})
		return w.apply().StanDeliveries.List[0].Seq
	}
	expect(t, "first delivery", next(), 1)
	w.lose(w.machine.Streams()[0], 1, 2)
	w.pass(time.Minute)
	expect(t, "next delivery", next(), 3)
}

func TestASearchFindsMessagesAndNoticesInSteps(t *testing.T) {
	w := newWorld(t)
	w.stream("COPY")
	s := w.stream("S", func(c *server.StreamConfig) { c.RePublish = &server.RePublish{Source: "s.>", Destination: "copy.>"} })
	for range 100 {
		w.publish(s, "s.a")
	}
	stored, _ := s.Message(90)
	search, steps := w.machine.BeginSearch(func(entry uint64) bool { return entry == stored.Index }), 1
	for !search.Next(1, func(r Reference) { w.batch.Lose(&r) }) {
		steps++
	}
	expect(t, "several steps", steps > 5, true)
	w.lose(s)
	expect(t, "references to the entry", w.machine.Live(stored.Index), 0)
	expect(t, "notices", len(s.account.Outbox().After(0)), 99)
	lost := w.restored().Losses().Streams[0]
	expect(t, "alarm", fmt.Sprint(lost.Messages, lost.Copies, lost.Sequences), "1 1 [{90 90}]")
}

func TestTheRecordOfLossesIsBoundedAndStaysUntilItIsCleared(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgsPer = 2 })
	for i := range 100 {
		w.publishAll(s, fmt.Sprint("s.", i), fmt.Sprint("s.", i))
		w.lose(s, s.LastSeq())
		other := w.stream(fmt.Sprint("T", i))
		w.publishAll(other, fmt.Sprint("t", i, ".a"))
		w.lose(other, 1)
	}
	w.batch.DeleteStream(s.incarnation)
	w.batch.ClearLosses(w.machine.Losses().Index - 1) // the operator has not seen the last loss
	w.apply()
	all := w.restored().Losses()
	first := all.Streams[0]
	expect(t, "record", fmt.Sprint(all.Messages, len(all.Streams), len(first.Sequences), first.Incomplete, first.Outdated, len(first.Subjects)), "200 64 64 true 100 16")

	w.batch.ClearLosses(all.Index)
	w.apply()
	expect(t, "messages after clearing", w.machine.Losses().Messages, 0)
	_, deletes := w.machine.Checkpoint()
	expect(t, "value deleted", slices.ContainsFunc(deletes, func(key []byte) bool { return key[0] == checkpoint.KeyLosses }), true)
}
