package machine

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
)

func (w *world) beginMigration(change ...func(c *server.StreamConfig)) Result {
	w.t.Helper()
	config := w.normalStream(streamConfig("S", change...))
	config.Subjects = nil
	w.batch.BeginMigration(config, epoch-int64(time.Hour))
	return w.one()
}

// migrate copies messages with those sequences.
func (w *world) migrate(s *Stream, head []byte, seqs ...uint64) *server.ApiError {
	w.t.Helper()
	previous := s.LastSeq()
	for _, seq := range seqs {
		w.batch.StoreFrom(s.Incarnation(), &Origin{Previous: previous, Seq: seq, Stamp: epoch - 1e6 + int64(seq)}, []byte("a"), head, []byte("payload of a"))
		previous = seq
	}
	slots := w.apply().Slots
	return slots[len(slots)-1].Err
}

func (w *world) endMigration(s *Stream, positions []uint64, change ...func(c *server.StreamConfig)) {
	w.t.Helper()
	w.batch.EndMigration(s.Incarnation(), w.normalStream(streamConfig("S", change...)), positions)
	expect(w.t, "end", w.one().Err, nil)
}

func TestAMigrationContinuesAnEarlierOne(t *testing.T) {
	w := newWorld(t)
	interest := func(c *server.StreamConfig) { c.Retention, c.DenyDelete = server.InterestPolicy, true }
	consumer := func(s *Stream, delivered uint64) {
		w.batch.MigrateConsumer(s.Incarnation(), epoch, true, &ConsumerBackup{
			Config: &server.ConsumerConfig{Name: "c", Durable: "c", AckPolicy: server.AckExplicit},
			State: &server.ConsumerState{
				Delivered: server.SequencePair{Consumer: delivered, Stream: delivered},
				Pending:   map[uint64]*server.Pending{delivered: {Sequence: delivered}},
			},
		})
		expect(t, "consumer", w.one().Err, nil)
	}
	s := w.beginMigration(interest).Stream
	expect(t, "first run", w.migrate(s, nil, 3, 4, 7), nil)
	consumer(s, 4)
	w.endMigration(s, nil, interest)
	expectError(t, w.migrate(s, nil, 8), server.JSStreamSequenceNotMatchErr)

	expect(t, "same stream", w.beginMigration(interest).Stream, s)
	expect(t, "second run", w.migrate(s, nil, 9), nil)
	w.batch.RemoveRanges(s.Incarnation(), [][2]uint64{{1, 4}, {8, 8}})
	w.batch.SkipCopied(s.Incarnation(), 12, epoch)
	w.apply()
	consumer(s, 7)
	again := w.restored()
	expect(t, "digest after a restore", again.Digest(), w.machine.Digest())
	expect(t, "migration after a restore", again.Stream("S").Migration(), Migration{Begun: true, Open: true, Copied: 12})
	expect(t, "consumer after a restore", again.Consumer("S", "c").Migrated(), true)
	w.endMigration(s, nil, interest)
	expect(t, "messages", contents(s), "7:a 9:a")
	expect(t, "consumer", state(s.Consumer("c")), "delivered 7/7 floor 0/0 unacked 1 redelivered 0 pending 1")
	expect(t, "creation time", s.Created().UnixNano(), epoch-int64(time.Hour))
}

func TestAMigrationLeavesOtherMessagesAlone(t *testing.T) {
	for name, prepare := range map[string]func(w *world) *Stream{
		"an ordinary stream": func(w *world) *Stream { return w.stream("S") },
		"after a run":        func(w *world) *Stream { s := w.beginMigration().Stream; w.endMigration(s, nil); return s },
		"during a run":       func(w *world) *Stream { return w.beginMigration().Stream },
	} {
		w := newWorld(t)
		s := prepare(w)
		w.publish(s, "own")
		expectError(t, w.migrate(s, nil, 2), server.JSStreamSequenceNotMatchErr)
		expectError(t, w.beginMigration().Err, server.JSStreamGeneralErrorF)
		w.batch.RemoveRanges(s.Incarnation(), [][2]uint64{{1, 1}})
		expectError(t, w.one().Err, server.JSStreamGeneralErrorF)
		expect(t, name, contents(s), "1:own")
	}
}

func TestAMigrationRemovesInSteps(t *testing.T) {
	w := settleWorld(t, 16)
	s := w.beginMigration().Stream
	w.migrate(s, nil, 1, 2, 3, 4, 5, 6)
	var stops []uint64
	for next := uint64(1); next > 0; stops = append(stops, next) {
		w.batch.RemoveRanges(s.Incarnation(), [][2]uint64{{next, 5}})
		next = w.one().Seq
	}
	expect(t, "steps", fmt.Sprint(stops), "[3 5 0]")
	expect(t, "messages", contents(s), "6:a")
}

func TestMigratedSourcesContinue(t *testing.T) {
	w := newWorld(t)
	s := w.beginMigration().Stream
	w.migrate(s, header(server.JSStreamSource, "NEW 20 > > a"), 1)
	w.migrate(s, header(server.JSStreamSource, "OLD 30"), 2)
	w.migrate(s, header(server.JSStreamSource, "AHEAD 40 > > a"), 3)
	sources := []*server.StreamSource{{Name: "NEW"}, {Name: "OLD", FilterSubject: "x"}, {Name: "AHEAD"}, {Name: "SILENT"}}
	w.endMigration(s, []uint64{10, 0, 45, 50}, func(c *server.StreamConfig) { c.Sources = sources })
	again := w.restored().Stream("S")
	for i, want := range []uint64{20, 30, 45, 50} {
		seq, _ := again.Taken(SourceName(sources[i]))
		expect(t, sources[i].Name, seq, want)
	}
}

func TestAMigrationKeepsTheAccountsLimitOfConsumers(t *testing.T) {
	w := newWorld(t)
	w.limitAccount(DefaultAccount, func(l *AccountLimits) { l.MaxConsumers = 2 })
	s := w.beginMigration(func(c *server.StreamConfig) { c.MaxConsumers = 1 }).Stream // lowered after they were created
	consumer := func(name string) *server.ApiError {
		w.batch.MigrateConsumer(s.Incarnation(), epoch, true, &ConsumerBackup{Config: &server.ConsumerConfig{Name: name, Durable: name, AckPolicy: server.AckExplicit}})
		return w.one().Err
	}
	for _, name := range []string{"a", "b", "a"} {
		expect(t, name, consumer(name), nil)
	}
	expectError(t, consumer("c"), server.JSMaximumConsumersLimitErr)
}
