package machine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

func toApp(streams ...*Stream) *Reassignment {
	r := &Reassignment{To: "APP"}
	for _, s := range streams {
		r.Streams = append(r.Streams, s.Incarnation())
	}
	return r
}

func (w *world) reassign(streams ...*Stream) Result {
	w.batch.Reassign(toApp(streams...))
	return w.one()
}

// savedPairs are the pairs of all checkpoints so far.
type savedPairs map[string][]byte

// restart adds a checkpoint, and returns the machine that the pairs then describe.
func (saved savedPairs) restart(w *world) *Machine {
	w.t.Helper()
	return saved.restartWith(w, Options{BlockMessages: 8})
}

func (saved savedPairs) restartWith(w *world, options Options) *Machine {
	w.t.Helper()
	puts, deletes := w.machine.Checkpoint()
	for _, key := range deletes {
		delete(saved, string(key))
	}
	for _, put := range puts {
		saved[string(put.Key)] = slices.Clone(put.Value)
	}
	again, err := Restore(options, w.index, 0, w.machine.Stamp(), func(yield func(key, value []byte) error) error {
		for _, key := range slices.Sorted(maps.Keys(saved)) {
			if err := yield([]byte(key), saved[key]); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	expect(w.t, "digest after a restart", again.Digest(), w.machine.Digest())
	return again
}

func TestAMovedStreamKeepsItsStateAcrossACrash(t *testing.T) {
	w, saved := newWorld(t), savedPairs{}
	s, empty := w.stream("S"), w.streamIn("APP", "S")
	w.consumer(empty, server.ConsumerConfig{Durable: "other"})
	c := w.consumer(s, server.ConsumerConfig{Durable: "d", AckPolicy: server.AckExplicit})
	w.publishAll(s, "s.a", "s.b", "s.c")
	w.publish(s, "s.d", server.JSMsgId, "once")
	w.deliver(c, 2)
	w.ack(c, AckDone, 0, 1, 1)
	w.batch.Declare(Declaration{ObjectName: ObjectName{Account: "APP", Stream: "S", Consumer: "other"}, Digest: 1})
	w.batch.Declare(Declaration{ObjectName: ObjectName{Stream: "S"}, Digest: 2})
	w.apply()
	crashed, before, identity := saved.restart(w), string(c.appendState(nil)), s.Identity()

	expectRefusal(t, "the move", w.reassign(s).Err, 0)
	var events []string
	for _, e := range w.results.Events {
		events = append(events, fmt.Sprint(e.Kind, ":", e.Account().Name()))
	}
	expect(t, "events", strings.Join(events, " "), "7:APP 4:APP 7: 4: 2:APP 5:APP")
	if err := crashed.Apply(w.index, w.entries[w.index], new(Results)); err != nil {
		t.Fatal(err)
	}
	for _, m := range []*Machine{w.machine, crashed, saved.restart(w)} {
		from, to := m.Account(DefaultAccount), m.Account("APP")
		_, left := from.Stored()
		_, arrived := to.Stored()
		expect(t, "digest", m.Digest(), w.machine.Digest())
		expect(t, "streams and bytes that stay", fmt.Sprint(m.StreamCount(), from.StreamCount(), left), "1 0 0")
		expect(t, "bytes of the new account", arrived, s.State().Bytes)
		expect(t, "messages", to.Match([]byte("s.x")).State().Msgs, 4)
		expect(t, "the first account", to.Stream("S").FirstAccount(), from)
		expect(t, "identity", to.Stream("S").Identity(), identity)
		expect(t, "the consumer's state", string(to.Consumer("S", "d").appendState(nil)), before)
		expect(t, "declarations", len(m.DeclaredNames()), 0)
	}
	expect(t, "a known message ID", w.publish(s, "s.d", server.JSMsgId, "once").Duplicate, true)
	expect(t, "a repeated order is refused", w.reassign(s).Err != nil, true)
	w.limitAccount("APP", func(l *AccountLimits) { l.MaxStore = 1 })
	expectRefusal(t, "a publish beyond the new account's limit", w.publish(s, "s.e").Err, server.JSAccountResourcesExceededErr)
}

func TestARefusedMoveChangesNothing(t *testing.T) {
	for want, prepare := range map[string]func(w *world){
		"1 messages would be lost": func(w *world) { w.publish(w.streamIn("APP", "B"), "b.1") },
		"overlaps its subject": func(w *world) {
			w.streamIn("APP", "C", func(c *server.StreamConfig) { c.Subjects = []string{"b.1"} })
		},
		"limits on streams":  func(w *world) { w.limitAccount("APP", func(l *AccountLimits) { l.MaxStreams = 1 }) },
		"exceed the storage": func(w *world) { w.limitAccount("APP", func(l *AccountLimits) { l.MaxStore = 60 }) },
		"deleted or moved": func(w *world) {
			w.batch.DeleteStream(w.machine.Stream("B").Incarnation())
			w.apply()
		},
	} {
		w := newWorld(t)
		a, b, empty := w.stream("A"), w.stream("B"), w.streamIn("APP", "A")
		w.publish(a, "a.1")
		w.publish(b, "b.1")
		prepare(w)
		if err := w.reassign(a, b).Err; err == nil || !strings.Contains(err.Description, want) {
			t.Errorf("%v, want %q", err, want)
		}
		expect(t, want+": the first stream", w.machine.Stream("A"), a)
		expect(t, want+": its namesake", w.machine.Account("APP").Stream("A"), empty)
	}
}

func TestAMoveNeedsItsLevel(t *testing.T) {
	w := newWorldAt(t, feature.Reassignments-1)
	r := toApp(w.stream("S"))
	expect(t, "the remedy", strings.Contains(fmt.Sprint(w.machine.CheckReassignment(r)), "upgrade --finalize"), true)
	w.batch.Reassign(r)
	if !w.refusesBatch() {
		t.Error("level 4 knows the command")
	}
}

func TestAChannelMovesWithItsDurables(t *testing.T) {
	w, saved := newStanWorld(t, StanLimits{}), savedPairs{}
	w.fill("ch", 3)
	w.subscribe(StanSubscribe{Inbox: "a", Durable: "d", Start: command.StartFirst, MaxInFlight: 2})
	saved.restart(w.world)
	w.expectDeliveries("ch", "a1 a2")
	s := w.machine.StreamOf(w.registry().Channel([]byte("ch")).Stream)

	w.batch.SetAccount("APP")
	w.connect("c")
	addOpen(&w.batch, "ch", StanLimits{})
	w.apply()
	w.subscribe(StanSubscribe{Inbox: "b"})
	expect(t, "refused beside a subscriber", strings.Contains(fmt.Sprint(w.reassign(s).Err), "has subscribers"), true)
	w.batch.StanClose("c", 0)
	w.apply()

	expectRefusal(t, "the move", w.reassign(s).Err, 0)
	for _, m := range []*Machine{w.machine, saved.restart(w.world)} {
		expect(t, "channels that stay", len(m.Account(DefaultAccount).Streaming().Channels()), 0)
		channel := m.Account("APP").Streaming().Channel([]byte("ch"))
		expect(t, "messages, durables and position", fmt.Sprint(channel.Extent().Msgs, len(channel.Groups), channel.Groups[0].LastSent), "3 1 2")
	}
}

func TestUnstoredNoticesMoveWithTheLastStream(t *testing.T) {
	w := newWorld(t)
	copies := w.stream("COPIES")
	s := w.stream("S", func(c *server.StreamConfig) { c.RePublish = &server.RePublish{Source: "s.>", Destination: "copies.>"} })
	w.publish(s, "s.a")
	expectRefusal(t, "the move", w.reassign(s, copies).Err, 0)
	expect(t, "notices that stay", len(w.machine.Account(DefaultAccount).Outbox().After(0)), 0)
	expect(t, "notices that move", len(w.machine.Account("APP").Outbox().After(0)), 1)
	w.restored()
}

// everyReassignment is the command, and the digest of the state after it.
func everyReassignment(t *testing.T) []byte {
	w := formatWorld(t, feature.Reassignments)
	s := w.stream("S")
	w.streamIn("APP", "S")
	w.consumer(s, server.ConsumerConfig{Durable: "d"})
	w.publish(s, "s.a")
	w.reassign(s)
	return protocol.AppendText(w.asBuilt(w.index), fmt.Sprint(w.machine.Digest()))
}
