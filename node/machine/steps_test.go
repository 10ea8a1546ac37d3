package machine

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/workbudget"
)

// TestStepsDoNotGrow publishes to a stream whose oldest messages age out at the same
// rate, and counts what one entry ages out and what a checkpoint hands out. Neither
// depends on how much the stream holds.
func TestStepsDoNotGrow(t *testing.T) {
	const perEntry, entriesPerCheckpoint = 64, 16
	measure := func(entries int) (aged, puts int) {
		w := newWorld(t)
		s := w.stream("S", func(c *server.StreamConfig) {
			c.MaxAge, c.Duplicates = time.Duration(entries)*time.Second, time.Second
		})
		for i := range 2 * entries {
			before := s.messages.Count()
			for range perEntry {
				w.batch.Publish(s.incarnation, []byte("s.a"), nil, nil)
			}
			w.pass(time.Second)
			w.apply()
			if i <= entries { // it is still being filled
				if i%entriesPerCheckpoint == 0 {
					w.machine.Checkpoint()
				}
				continue
			}
			aged = max(aged, int(before+perEntry-s.messages.Count()))
			if i%entriesPerCheckpoint == 0 {
				changed, deletes := w.machine.Checkpoint()
				puts = max(puts, len(changed)+len(deletes))
				w.machine.Dead(w.index)
			}
		}
		// All of the rest is due at once.
		w.pass(time.Hour * 24)
		for s.messages.Count() > 0 {
			before := s.messages.Count()
			w.tick()
			aged = max(aged, int(before-s.messages.Count()))
		}
		return aged, puts
	}
	agedFew, putsFew := measure(200)
	agedMany, putsMany := measure(1600)
	expect(t, "messages that one entry ages out", agedMany, agedFew)
	expect(t, "that is the bound", agedMany, workbudget.ExpirySteps)
	if putsMany > putsFew+2 { // the page of the sizes of entries may be two
		t.Errorf("a checkpoint of a stream eight times as large hands out %d values, %d of the smaller one", putsMany, putsFew)
	}
}

// TestCaptureStepsDoNotGrow overwrites keys at random and counts what a step of a
// checkpoint hands out, while entries are applied between the steps: a whole checkpoint
// has more values the more keys there are, a step has not.
func TestCaptureStepsDoNotGrow(t *testing.T) {
	const work = 100
	measure := func(keys int) (begin, step, total int) {
		w := newWorld(t)
		s := w.stream("S", func(c *server.StreamConfig) { c.MaxMsgsPer = 1 })
		random := rand.New(rand.NewPCG(1, 2))
		overwrite := func(n int) {
			for range n {
				w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d", random.IntN(keys)), nil, nil)
			}
			w.apply()
		}
		for key := range keys {
			w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d", key), nil, nil)
		}
		w.apply()
		for range 3 {
			for range 20 {
				overwrite(200)
			}
			w.machine.BeginCheckpoint()
			puts := peek(w.machine, "checkpoints.current.puts")
			begin = max(begin, puts.Len())
			for captured := (*Captured)(nil); captured == nil; {
				before := puts.Len()
				captured = w.machine.Capture(work)
				step = max(step, puts.Len()-before)
				total = max(total, puts.Len())
				overwrite(2)
			}
		}
		return begin, step, total
	}
	beginFew, stepFew, totalFew := measure(1_000)
	beginMany, stepMany, totalMany := measure(8_000)
	if totalMany < 2*totalFew || totalMany < 5*stepMany {
		t.Errorf("a checkpoint of %d values in steps of %d, and one of %d: that shows nothing", totalMany, stepMany, totalFew)
	}
	if beginMany > beginFew+2 { // the page of the sizes of entries may be two
		t.Errorf("%d values at the beginning of a checkpoint, %d with an eighth of the keys", beginMany, beginFew)
	}
	if stepMany > work+2 || stepFew > work+2 { // a block has two values
		t.Errorf("steps of %d and %d values, for work that allows %d", stepMany, stepFew, work)
	}
}

// hide makes the subjects unreadable of the sealed blocks that have messages in a range of
// sequences only: who looks at one of them panics.
func hide(s *Stream, from, to uint64) {
	for _, b := range blocksOf(s) {
		first, count := fieldOf(b, "first").Uint(), uint64(fieldOf(b, "count").Int())
		if fieldOf(b, "rows").IsNil() && first >= from && first+count-1 <= to {
			fieldOf(b, "page").SetZero()
		}
	}
}

// TestCountingLooksAtWhatIsInBetween: what a consumer still has before it is known without
// a look at messages, but for subjects that have some on both sides of its start.
func TestCountingLooksAtWhatIsInBetween(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	for i := range 800 {
		subject := fmt.Sprint("s.other.", i%5)
		switch {
		case i < 100 && i%10 == 0:
			subject = fmt.Sprint("s.early.", i%3)
		case i >= 700 && i%10 == 0:
			subject = fmt.Sprint("s.late.", i%3)
		case i == 150 || i == 210:
			subject = "s.both.1"
		}
		w.batch.Publish(s.incarnation, []byte(subject), nil, nil)
	}
	w.apply()
	hide(s, 1, 200)
	hide(s, 217, 800)
	for filter, want := range map[string]uint64{"s.early.*": 0, "s.late.*": 10, "s.both.*": 1, "s.none.*": 0} {
		expect(t, filter, s.Pending(201, filter), want)
		c := w.consumer(s, server.ConsumerConfig{
			Durable: filter[2:5], FilterSubject: filter, DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: 201,
		})
		expect(t, "consumer of "+filter, c.State().NumPending, want)
	}
}

// TestPurgeStepsGoOnWhereTheyEnded purges by a wildcard in steps: none looks at what lies
// before the first message that matches, up to the last one purged, or behind the last.
func TestPurgeStepsGoOnWhereTheyEnded(t *testing.T) {
	const limit = 3
	w := newWorld(t)
	s := w.stream("S")
	var matching []uint64
	for seq := range uint64(801) {
		subject := fmt.Sprint("s.other.", seq%5)
		if seq >= 300 && seq < 600 && seq%20 == 0 {
			matching = append(matching, seq)
			subject = fmt.Sprint("s.user.", seq/20%4) // most of them are there in most steps
		}
		if seq > 0 {
			w.batch.Publish(s.incarnation, []byte(subject), nil, nil)
		}
	}
	w.apply()
	w.consumer(s, server.ConsumerConfig{FilterSubject: "s.user.1"})
	hide(s, matching[len(matching)-1]+1, s.messages.LastSeq())
	hide(s, 1, matching[0]-1)
	for purged, left := 0, true; left; {
		w.batch.PurgeStep(s.incarnation, limit, server.JSApiStreamPurgeRequest{Subject: "s.user.*"})
		r := w.one()
		purged += int(r.Seq)
		hide(s, 1, matching[purged-1])
		if left = r.Seq == limit; !left {
			expect(t, "purged", purged, len(matching))
		}
	}
}
