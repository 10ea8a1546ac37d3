package machine

import (
	"errors"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
)

// correctDate applies a correction from the present time on.
func (w *world) correctDate(offset time.Duration) {
	w.pass(time.Second)
	w.batch.CorrectDate(w.now, int64(offset))
	w.apply()
	w.pass(time.Second)
	w.tick()
}

func (w *world) dateOf(s *Stream, seq uint64) int64 {
	stored, _ := s.Message(seq)
	return stored.Stamp
}

func TestACorrectionChangesNewDatesButNoAge(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S", func(c *server.StreamConfig) { c.MaxAge = time.Hour })
	w.publish(s, "S.old")
	old := w.dateOf(s, 1)

	w.correctDate(-2 * time.Hour)
	now := time.Unix(0, w.machine.Date(w.machine.Stamp())).UTC()
	expect(t, "the date", now.Sub(time.Unix(0, w.now)).Round(time.Minute), -2*time.Hour)
	c := w.consumer(s, server.ConsumerConfig{Durable: "now", DeliverPolicy: server.DeliverByStartTime, OptStartTime: &now})
	expect(t, "pending for a consumer from now", c.State().NumPending, 0)
	w.publish(s, "S.new")
	expect(t, "pending after a publish", c.State().NumPending, 1)
	expect(t, "the old date", w.dateOf(s, 1), old)
	expect(t, "the new date", time.Unix(0, w.dateOf(s, 2)).Sub(now).Round(time.Minute), 0)
	expect(t, "the last time", s.State().LastTime.UnixNano(), w.dateOf(s, 2))

	w.correctDate(9 * 365 * 24 * time.Hour)
	expect(t, "messages after a leap of the date", s.State().Msgs, 2)

	restored := fromFirstCheckpoint(t, w)
	expect(t, "the digest after a restore", restored.Digest(), w.machine.Digest())
	expect(t, "the date after a restore", w.dateOf(restored.Stream("S"), 2), w.dateOf(s, 2))

	w.pass(time.Hour)
	w.tick()
	w.tick()
	expect(t, "messages an hour later", s.State().Msgs, 0)
}

func TestAMessageCopiedAfterACorrectionKeepsItsDateAndItsAge(t *testing.T) {
	w := newWorld(t)
	w.correctDate(-9 * 365 * 24 * time.Hour)
	s := w.stream("M", func(c *server.StreamConfig) {
		c.Subjects, c.Mirror, c.MaxAge = nil, &server.StreamSource{Name: "O"}, 48*time.Hour
	})
	yesterday := w.machine.Date(w.now) - int64(24*time.Hour)
	w.batch.StoreFrom(s.Incarnation(), &Origin{Seq: 1, Stamp: yesterday}, []byte("O.a"), nil, nil)
	w.apply()
	w.tick()
	expect(t, "the date", w.dateOf(s, 1), yesterday)
}

func TestACorrectionNeedsTheLevel(t *testing.T) {
	w := newWorldAt(t, feature.DateCorrections-1)
	w.batch.CorrectDate(w.now, 1)
	expect(t, "refused", w.refusesBatch(), true)
}

// fromFirstCheckpoint restores a machine that has made no checkpoint yet.
func fromFirstCheckpoint(t *testing.T, w *world) *Machine {
	puts, _ := w.machine.Checkpoint()
	restored, err := Restore(Options{BlockMessages: 8}, w.machine.Applied(), 0, w.machine.Stamp(), func(yield func(key, value []byte) error) (err error) {
		for _, p := range puts {
			err = errors.Join(err, yield(p.Key, p.Value))
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return restored
}

func TestThePeakOffsetCoversCorrectionsAndTheLastNote(t *testing.T) {
	for name, c := range map[string]struct {
		corrections, notes []time.Duration
		peak               time.Duration
	}{
		"an earlier correction": {[]time.Duration{time.Hour, -time.Hour}, []time.Duration{time.Minute}, time.Hour},
		"a note":                {[]time.Duration{time.Minute}, []time.Duration{time.Hour}, time.Hour},
		"a withdrawn note":      {nil, []time.Duration{time.Hour, 0}, 0},
	} {
		w := newWorld(t)
		for _, offset := range c.notes {
			w.batch.NoteOffset(int64(offset))
			w.apply()
		}
		expect(t, name+": the date after the notes", w.machine.Date(w.now), w.now)
		for _, offset := range c.corrections {
			w.correctDate(offset)
		}
		restored := fromFirstCheckpoint(t, w)
		expect(t, name, time.Duration(restored.PeakDateOffset()), c.peak)
		expect(t, name+": the digest", restored.Digest(), w.machine.Digest())
	}
}

func TestANotedOffsetNeedsLevel4(t *testing.T) {
	w := newWorldAt(t, feature.NotedOffsets-1)
	w.batch.NoteOffset(1)
	expect(t, "refused", w.refusesBatch(), true)
}
