package machine

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/dedup"
	"holdfast/node/machine/internal/inflight"
	"holdfast/node/machine/internal/logspace"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/subjecttable"
	"holdfast/node/machine/internal/workbudget"
	"holdfast/protocol"
)

// TestFormatsHaveTheirVersions has the bytes of every command and of the values of a
// checkpoint, by their checksum, but for what is JSON. These are the formats and meanings of
// protocol.BaseLevel, which a released program shares. A change belongs to a higher level.
func TestFormatsHaveTheirVersions(t *testing.T) {
	const (
		raise        = "change it only at a level that is not released; see CONTRIBUTING.md"
		raiseMeaning = "change the meaning only at a level that is not released (no need if only a Normalize function has changed, which is asked before there is an entry)"
		raiseFields  = "a field that internal/schema lacks is not replicated: refuse it in requests, or add it there under a new level"
	)
	for _, format := range []struct {
		name    string
		version int
		written []byte
		want    string
		then    string
	}{
		{"batch", batchVersion, everyCommand(), "2 3101833f", raise},
		{"what entries mean", batchVersion, everyEffect(t), "2 7ea251e9", raiseMeaning},
		{"types of the NATS server that entries have as JSON", batchVersion, everyField(), "2 7ccf8567", raiseFields},
		{"value of the checkpoint", valueVersion, everyValue(t), "6 fea56d57", raise},
		{"state of a stream and of a consumer, pages, limits", valueVersion, everyPart(), "6 7e2916a7", raise},
		{"commands of level 4 about dates and losses", 4, everyLossCommand(), "4 a2c2a91f", raise},
		{"what a loss means, and its values", checkpoint.MiddleVersion, everyLossValue(t), "7 e7273ad2", raise},
		{"declarations", feature.Definitions, everyDeclaration(t), "4 d32f1243", raise},
		{"moves to another account", feature.Reassignments, everyReassignment(t), "5 ccdee77e", raise},
		{"identities of streams", feature.StreamIdentities, everyIdentityFormat(t), "4 47086724", raise},
		{"gaps and positions of copies", feature.CopyGaps, everyCopyFormat(t), "5 a354fee5", raise},
		{"edits and first contacts of sources", feature.SourceEdits, everyEditFormat(t), "8 9f18e8f2", raise},
		{"daily bytes of sources", feature.DailyBytes, everyDailyCount(t), "6 b7e757b4", raise},
		{"ledgers of streams", checkpoint.LedgerVersion, everyLedgerFormat(t), "9 fc4beb07", raise},
		{"senders, lost schedules and declared losses", checkpoint.OutcomeVersion, everyOutcomeFormat(t), "10 43296473", raise},
		{"copies for each subscription identifier", checkpoint.Version, everyIdentifierFormat(t), "13 f0719b3b", raise},
		{"commands and values of MQTT", feature.MQTTBroker, everyMQTTFormat(t), "8 02cb533b", raise},
		{"shared queues of MQTT", checkpoint.QueuesVersion, everySharedQueueFormat(t), "11 5bb84d63", raise},
		{"replays and sweeps of MQTT", checkpoint.SweepsVersion, everyFleetFormat(t), "12 6143513f", raise},
		{"notices for MQTT sessions", checkpoint.Version, everySessionNotice(t), "13 eeec0f6d", raise},
		{"erasures", feature.Erasures, everyErasureValue(t), "12 1dfb2ac5", raise},
		{"shifts and holds of mirrors", feature.RestoredMirrors, everyShiftFormat(t), "12 25758e12", raise},
		{"losses of consumers", checkpoint.LossVersion, everyLossCount(t), "8 6801c022", raise},
	} {
		if sum := fmt.Sprintf("%d %08x", format.version, crc32.ChecksumIEEE(format.written)); sum != format.want {
			t.Errorf("%s: version and checksum are %q, they were %q: %s", format.name, sum, format.want, format.then)
		}
	}
	if sent, want := [3]int{protocol.WireVersion, batchVersion, valueVersion}, [3]int{12, 2, 6}; sent != want {
		t.Errorf("the versions of what members say, of batches and of values are %v, they were %v: members of the previous release need all three", sent, want)
	}
}

// formatWorld returns a world that has reached released levels, each with an empty entry. The checksums
// depend on these entries, because they cover indexes and timestamps.
func formatWorld(t *testing.T, levels ...byte) *world {
	w := newWorld(t)
	for _, level := range levels {
		w.reachLevel(level)
	}
	return w
}

// asBuilt returns an applied entry as a Batch has built it, before it got its level.
func (w *world) asBuilt(index uint64) []byte {
	return append([]byte{batchVersion}, w.entries[index][1:]...)
}

// everyCommand is a batch of every command; of those with JSON in it there is the code.
func everyCommand() []byte {
	const stream = Incarnation(0x123456)
	var b Batch
	b.SetAccount("ACCOUNT")
	b.Reset(epoch)
	b.Publish(stream, []byte("subject"), nil, []byte("payload"))
	b.Publish(stream, []byte("subject"), []byte("header"), []byte("payload"))
	b.DeleteStream(stream)
	b.DeleteMessage(stream, 1, true)
	b.DeleteConsumer(stream)
	b.Deliver(stream, 2, 3)
	b.Acks(stream, []Ack{{Kind: AckDone, StreamSeq: 4, ConsumerSeq: 5, Deliveries: 6, Delay: 7}, {Kind: AckReturn, StreamSeq: 8}})
	b.ResetConsumer(stream, 9)
	b.Preface(PrefaceSchedule, 10, 11)
	b.BeginAtomic(stream)
	b.Publish(stream, []byte("subject"), nil, nil)
	b.EndAtomic()
	b.End(stream, []uint64{12, 13})
	b.Fast(stream, &FastMember{ID: []byte("id"), Seq: 14, Begin: true, Flow: 15, GapOk: true, Reply: []byte("reply")})
	b.Publish(stream, []byte("subject"), nil, nil)
	b.EndFast(stream, "id")
	b.StoreFrom(stream, &Origin{Source: "source", Previous: 16, Seq: 17, Stamp: 18, Identity: "identity"}, []byte("subject"), nil, nil)
	b.SkipTo(stream, 19)
	b.EndIntake(stream, 20)
	written := append([]byte(nil), b.Bytes()...)
	b.BeginMove()
	b.Move(&Moved{Stream: stream, Stored: Stored{Seq: 21, Stamp: epoch, Location: Location{Index: 22}}}, []byte("raw"))
	written = append(written, b.Bytes()...)
	for _, add := range []func() int{
		func() int { return b.CreateStream(nil) },
		func() int { return b.UpdateStream(nil) },
		func() int { return b.PurgeStream(stream, server.JSApiStreamPurgeRequest{}) },
		func() int { return b.PurgeStep(stream, 23, server.JSApiStreamPurgeRequest{}) },
		func() int { return b.CreateConsumer(stream, nil, server.ActionCreate) },
		func() int { return b.PauseConsumer(stream, time.Time{}) },
		func() int { return b.LimitAccount(nil) },
		func() int { return b.BeginIntake(nil, 24) },
		func() int { return b.TakeConsumer(stream, nil) },
	} {
		b.Reset(epoch)
		add()
		written = append(written, b.Bytes()[command.HeaderSize])
	}
	return written
}

// everyEffect are the digests of a machine while it applies a log in which limits, rollups,
// consumers and time take messages away, mostly in steps, and the numbers that bound the steps.
func everyEffect(t *testing.T) (written []byte) {
	w := settleWorld(t, 80)
	w.level = protocol.BaseLevel
	ticks := func(count int) {
		for range count {
			w.tick()
			written = binary.BigEndian.AppendUint64(written, w.machine.Digest())
		}
	}
	a := w.stream("A", func(c *server.StreamConfig) { c.AllowRollup, c.MaxMsgs, c.MaxAge = true, 90, time.Hour })
	b := w.stream("B", func(c *server.StreamConfig) { c.Retention = server.InterestPolicy })
	some := w.consumer(b, server.ConsumerConfig{Durable: "some", FilterSubject: "b.1", AckPolicy: server.AckExplicit, MaxDeliver: 2})
	all := w.consumer(b, server.ConsumerConfig{Durable: "all", AckPolicy: server.AckExplicit})
	for i := range 120 {
		w.pass(time.Second)
		w.publish(a, fmt.Sprint("a.", i%9/8), "Nats-Msg-Id", fmt.Sprint("id-", i%100))
		w.publish(b, fmt.Sprint("b.", i%3))
	}
	ticks(1)

	w.deliver(some, 5)
	w.deliver(all, 9)
	w.ack(all, AckDone, 0, 1, 1, 3, 3)
	w.ack(all, AckReturn, 0, 4, 4)
	w.pass(time.Minute) // longer than they wait for an answer
	w.deliver(some, 5)
	w.deliver(all, 9)
	ticks(1)

	w.publish(a, "a.0", "Nats-Rollup", "sub") // of more messages than go at once
	ticks(3)
	w.batch.DeleteConsumer(all.Incarnation())
	w.apply()
	ticks(3)
	if err := w.updateStream("A", func(c *server.StreamConfig) { c.MaxMsgsPer = 2 }); err != nil {
		t.Fatal(err)
	}
	ticks(3)
	w.pass(time.Hour)
	ticks(3)

	for _, bound := range []uint64{workbudget.Default, workbudget.Look, workbudget.Link, workbudget.Remove, workbudget.ExpirySteps, workbudget.Expire, workbudget.MaxLooks, workbudget.MinLooks, workbudget.MinRollup, workbudget.RollupReach} {
		written = binary.BigEndian.AppendUint64(written, bound)
	}
	return written
}

// everyField are the fields of what entries have as JSON.
func everyField() (written []byte) {
	listed := make(map[reflect.Type]bool)
	var list func(t reflect.Type)
	list = func(t reflect.Type) {
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Map:
			list(t.Elem())
		case reflect.Struct:
			if listed[t] {
				return
			}
			listed[t] = true
			for i := range t.NumField() {
				if field := t.Field(i); field.IsExported() {
					// Two of the types were defined in package machine when the checksum was noted.
					name := strings.Replace(t.String(), "command.", "machine.", 1)
					written = fmt.Appendln(written, name, field.Name, field.Type, field.Tag)
					list(field.Type)
				}
			}
		}
	}
	for _, value := range []any{
		server.StreamConfig{}, server.ConsumerConfig{}, server.JSApiStreamPurgeRequest{}, server.JSApiConsumerPauseRequest{}, AccountLimits{}, ConsumerBackup{},
	} {
		list(reflect.TypeOf(value))
	}
	return written
}

// everyValue are the keys and values of checkpoints in which a stream has a bit of
// everything.
func everyValue(t *testing.T) (written []byte) {
	w := newWorldAt(t, protocol.BaseLevel)
	s := w.stream("S", func(c *server.StreamConfig) {
		c.AllowMsgTTL, c.AllowMsgSchedules, c.AllowAtomicPublish, c.AllowBatchPublish = true, true, true, true
	})
	c := w.consumer(s, server.ConsumerConfig{Durable: "d", AckPolicy: server.AckExplicit, MaxDeliver: 1})
	for i := range 30 {
		w.pass(time.Second)
		w.publish(s, fmt.Sprint("s.subject.", i%7), "Nats-Msg-Id", fmt.Sprint("id-", i))
	}
	w.publish(s, "s.ttl", "Nats-TTL", "1h")
	w.batch.Preface(PrefaceSchedule, uint64(epoch)+1, uint64(ScheduleFine))
	w.publish(s, "s.when", "Nats-Schedule", "@at 2100-01-01T00:00:00Z", "Nats-Schedule-Target", "s.target")
	w.batch.DeleteMessage(s.Incarnation(), 5, true)
	for seq := range uint64(5) { // so that a block is packed anew
		w.batch.DeleteMessage(s.Incarnation(), 17+seq, false)
	}
	w.batch.Fast(s.Incarnation(), &FastMember{ID: []byte("fast"), Seq: 1, Begin: true, Flow: 1, Reply: []byte("reply")})
	w.batch.Publish(s.Incarnation(), []byte("s.fast"), nil, nil)
	w.apply()
	w.batch.LimitAccount(&DefaultLimits)
	w.apply()
	w.deliver(c, 9)
	w.ack(c, AckDone, 0, 1, 1, 3, 3)
	w.ack(c, AckReturn, 0, 4, 4)
	puts, deletes := w.machine.Checkpoint()
	seen := map[byte]bool{}
	for _, p := range puts {
		kind := p.Key[0]
		seen[kind] = true
		written = append(written, p.Key...)
		if kind != checkpoint.KeyStream && kind != checkpoint.KeyConsumer && kind != checkpoint.KeyLimits {
			written = append(written, p.Value...)
		}
	}
	for _, kind := range []byte{checkpoint.KeyStream, checkpoint.KeyStreamState, checkpoint.KeyNames, checkpoint.KeyBlock, checkpoint.KeyAlive, checkpoint.KeyDedup, checkpoint.KeySchedule, checkpoint.KeyConsumer, checkpoint.KeyConsumerState, checkpoint.KeyConsumerCount, checkpoint.KeyEntries, checkpoint.KeyLimits} {
		if !seen[kind] {
			t.Errorf("there is no value of kind %d", kind)
		}
	}
	expect(t, "deletes", len(deletes), 0)
	return written
}

// everyPart are the parts of a checkpoint's values, each with a number of its own, so
// that two that are exchanged show, and with more subjects than a page has.
func everyPart() (written []byte) {
	c := &Consumer{}
	fill(peek(c, "position"), fields{
		"cursor": 1, "nextSeq": 2, "lastGiven": 3, "floorConsumer": 4, "floorStream": 5, "lastDelivery": 7, "lastAck": 8,
		"skips": []uint64{9, 11}, "watches": true, "count": 17,
	})
	fill(peek(c, "position.Unacked"), fields{
		"nextOrder": 6, "exhausted": map[uint64]uint32{14: 15, 18: 16}, "list.count": 2,
		"list.items": []inflight.Delivery{
			{Seq: 20, ConsumerSeq: 21, Due: 22, Order: 23, Count: 24}, {Seq: 50, ConsumerSeq: 25, Due: 26, Order: 27, Count: 28},
		},
	})
	written = c.appendCount(c.position.AppendState(written))

	s := &Stream{intake: true, review: review{pass: pass{next: 36, end: 37, unneeded: true}, again: pass{next: 52, end: 53}}}
	fill(peek(s, "messages"), fields{"first": 31, "last": 32, "lastTimestamp": 33, "everStored": 34, "replaced": fields{"rolled": fields{"end": 54}}})
	fill(peek(s, "dedup"), fields{"next": 35, "lastID": "last"})
	fill(peek(s, "sources.positions"), fields{
		"a": fields{"seq": 38, "at": 39, "identity": "identity"}, "b": fields{"seq": 40, "at": 41, "identity": "another"},
	})
	fill(peek(s, "fast.open"), fields{
		"fast":    fields{"ID": "fast", "Seq": 42, "Stored": 43, "Flow": 44, "GapOk": true, "Reply": "reply"},
		"waiting": fields{"ID": "waiting", "Seq": 45, "Stored": 46, "Flow": 47, "Waits": true, "Reply": "other"},
	})
	written = s.appendState(written)
	s = &Stream{mirrorReady: true, migration: Migration{Begun: true, Open: true, Copied: 55}}
	written = s.appendState(written)
	var subjects subjecttable.Table
	for i := range subjecttable.NamesPerPage + 3 {
		subjects.Add(fmt.Sprint("subject.", i))
	}
	subjects.Release(7)
	written = subjects.AppendPage(subjects.AppendPage(written, 0), 1)

	fill(peek(s, "dedup.pages"), []fields{{"ids": []string{"first", "second"}, "entries": []fields{{"seq": 48, "timestamp": 49}, {"seq": 50, "timestamp": 51}}}})
	for page := range s.dedup.EncodedPages {
		written = append(written, page...)
	}
	// Pages that are full have a bound of their own, which whoever reads them knows.
	written = binary.BigEndian.AppendUint64(written, dedup.PageEntries)
	written = binary.BigEndian.AppendUint64(written, msgindex.MaxBlockMessages)
	written = binary.BigEndian.AppendUint64(written, logspace.ChunkSize)
	limits := (&Account{name: "account"}).appendLimits(nil)
	return append(written, limits[:1+len("account")]...)
}

const batchVersion, valueVersion = protocol.BaseLevel, checkpoint.BaseVersion

func everyDeclaration(t *testing.T) []byte {
	w := formatWorld(t, feature.Definitions)
	s := w.stream("S")
	w.batch.Declare(Declaration{ObjectName: ObjectName{Account: "A", Stream: "T", Consumer: "c"}, Digest: 1})
	w.batch.DeclareNext(Declaration{ObjectName: ObjectName{Stream: "S"}, Digest: 3}, true)
	w.batch.UpdateStream(s.Config())
	written := slices.Clone(w.batch.Bytes())
	w.apply()
	return w.restored().declared.Append(written)
}
