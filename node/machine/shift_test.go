package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
)

// shiftedMirror returns a mirror with two messages, and leaves a shift back to the first of them in the batch.
func (w *world) shiftedMirror() *Stream {
	s := w.stream("M", func(c *server.StreamConfig) { c.Subjects, c.Mirror = nil, &server.StreamSource{Name: "O"} })
	for seq := range uint64(2) {
		w.batch.StoreFrom(s.Incarnation(), &Origin{Previous: seq, Seq: seq + 1, Stamp: epoch}, []byte("o"), nil, nil)
	}
	w.apply()
	w.batch.ShiftMirror(s.Incarnation(), &Shift{
		Previous: 2, To: History{Identity: "two", Position: 1, LastSeq: 1}, Parts: true, Doubt: Doubt{Seq: 2, Date: epoch}, Floor: 1,
		Left: []History{{Identity: "one", Position: 2, LastSeq: 2, LastDate: epoch, Shared: 1}},
	})
	return s
}

func TestAShiftNeedsItsLevel(t *testing.T) {
	for level, want := range fromLevelOn(feature.RestoredMirrors, true, false) {
		w := newWorldAt(t, level)
		w.shiftedMirror()
		expect(t, "refused", w.refusesBatch(), want)
	}
}

func TestAShiftedMirrorStoresBehindItsMessagesAndRefusesStaleProposals(t *testing.T) {
	w := newWorldAt(t, feature.RestoredMirrors)
	s := w.shiftedMirror()
	w.apply()
	w.batch.StoreFrom(s.Incarnation(), &Origin{Previous: 2, Seq: 3, Stamp: epoch}, []byte("o"), nil, nil)
	w.batch.ShiftMirror(s.Incarnation(), &Shift{Previous: 2})
	w.batch.ShiftMirror(s.Incarnation(), &Shift{Previous: 1, To: History{Position: 3}})
	w.batch.PassOver(s.Incarnation(), &Origin{Previous: 1, Seq: 3})
	for slot, result := range w.apply().Slots[1:] {
		expect(t, fmt.Sprint("refusal ", slot), result.Err != nil, true)
	}
	w.batch.StoreFrom(s.Incarnation(), &Origin{Previous: 1, Seq: 2, Stamp: epoch}, []byte("o"), nil, nil)
	w.apply()
	m := w.restored()
	expect(t, "digest", m.Digest(), w.machine.Digest())
	s = m.Stream("M")
	expect(t, "last sequence, position and left histories", fmt.Sprint(s.LastSeq(), s.MirrorPosition(), len(s.Course().Left)), "3 2 1")
}

func TestWhatACopyHasConfirmedDoesNotFallFromItsLevelOn(t *testing.T) {
	for level, want := range fromLevelOn[uint64](feature.RestoredMirrors, 1, 3) {
		w := newWorldAt(t, level)
		s := w.stream("S")
		c := w.consumer(s, server.ConsumerConfig{
			Durable: "c", DeliverSubject: "copy", AckPolicy: server.AckFlowControl, FlowControl: true, Heartbeat: time.Second,
		})
		w.publishAll(s, "s.a", "s.a", "s.a")
		w.deliver(c, 3)
		w.ack(c, AckDone, 0, 3, 3)
		w.batch.ResetConsumer(c.incarnation, 1)
		w.apply()
		w.deliver(c, 1)
		w.ack(c, AckDone, 0, 1, 1)
		expect(t, "confirmed", c.Confirmed(), want)
	}
}

// everyShiftFormat is the commands of a mirror that goes on after a restore, and its state.
func everyShiftFormat(t *testing.T) []byte {
	w := formatWorld(t, feature.RestoredMirrors)
	s := w.shiftedMirror()
	s.Course().Hold.Kind = HoldUnread
	w.batch.PassOver(s.Incarnation(), &Origin{Previous: 1, Seq: 2, Stamp: epoch})
	w.batch.HoldFeed(s.Incarnation(), HoldByFloor, 7)
	written := slices.Clone(w.batch.Bytes())
	w.apply()
	expect(t, "restored course", fmt.Sprint(w.restored().Stream("M").Course()), fmt.Sprint(s.Course()))
	return s.appendState(written)
}
