package machine

import (
	"fmt"
	"math"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/subjecttable"
)

// TestIDsOfSubjectsBeginAnew: a stream that had many subjects and lost them all is as small as
// a new one, also while a checkpoint is made that has them.
func TestIDsOfSubjectsBeginAnew(t *testing.T) {
	const subjects = 3*subjecttable.NamesPerPage + 5
	w := newWorld(t)
	s := w.stream("S")
	c := w.consumer(s, server.ConsumerConfig{FilterSubject: "s.*.b"})
	durable := make(map[string][]byte)
	checkpoint := func(meanwhile func()) *Stream {
		w.machine.BeginCheckpoint()
		applied, stamp, digest := w.machine.Applied(), w.machine.Stamp(), w.machine.Digest()
		meanwhile()
		puts, deletes := w.machine.Capture(math.MaxInt).Pairs()
		for _, put := range puts {
			durable[string(put.Key)] = put.Value
		}
		for _, key := range deletes {
			delete(durable, string(key))
		}
		again := restoredAt(t, Options{}, applied, 0, stamp, durable)
		expect(t, "digest of the checkpoint", again.Digest(), digest)
		return again.Stream("S")
	}

	come := func() {
		for i := range subjects {
			w.batch.Publish(s.incarnation, fmt.Appendf(nil, "s.%d.b", i), nil, nil)
		}
		w.apply()
	}
	leave := func() {
		for seq := s.messages.FirstSeq(); seq <= s.messages.LastSeq(); seq++ {
			w.batch.DeleteMessage(s.incarnation, seq, false)
		}
		w.apply()
	}
	begin := func() { w.publishAll(s, "s.x.a", "s.x.b") }
	come()
	for _, when := range []struct{ before, meanwhile func() }{
		{func() {}, func() { leave(); begin() }},
		{func() { leave(); come(); leave() }, begin},
	} {
		when.before()
		expect(t, "subjects that there were", checkpoint(when.meanwhile).messages.Subjects().IDs(), subjects)
		for _, s := range []*Stream{s, checkpoint(func() {})} {
			c := s.Consumer("c")
			expect(t, "IDs of subjects", s.messages.Subjects().IDs(), 2)
			expect(t, "chunks of IDs", chunksOf(c.position.Matches()), 1)
			expect(t, "pending", c.State().NumPending, 1)
		}
	}
	expect(t, "delivered", w.deliver(c, 5), fmt.Sprintf("%d/1/1", s.messages.LastSeq()))
}
