package machine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/checkpoint"
	"holdfast/node/machine/internal/dedup"
)

// TestStateOfAConsumerComesInParts: a consumer without a limit for what waits for an
// answer has a state of any size, and a store takes values of a bounded one.
func TestStateOfAConsumerComesInParts(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	c := w.consumer(s, server.ConsumerConfig{Durable: "d", AckPolicy: server.AckExplicit, MaxAckPending: -1})
	durable := map[string][]byte{}
	parts := func() (n int) {
		puts, deletes := w.machine.Checkpoint()
		for _, p := range puts {
			if most := int(peek(w.machine, "checkpoints.partBytes").Int()) + checkpoint.TrailerSize; p.Key[0] == checkpoint.KeyConsumerState && len(p.Value) > most {
				t.Errorf("a value of %d bytes, want at most %d", len(p.Value), most)
			}
			durable[string(p.Key)] = bytes.Clone(p.Value)
		}
		for _, key := range deletes {
			delete(durable, string(key))
		}
		for key := range durable {
			if key[0] == checkpoint.KeyConsumerState {
				n++
			}
		}
		again := restored(t, w.machine, durable)
		expect(t, "digest after restore", again.Digest(), w.machine.Digest())
		w.machine, s = again, again.Stream("S")
		c = s.Consumer("d")
		return n
	}
	expect(t, "parts of a small state", parts(), 1)
	for i := range 200 {
		w.publish(s, fmt.Sprint("s.", i))
	}
	w.deliver(c, 200)
	if n := parts(); n < 4 {
		t.Errorf("the state of 200 pending messages has %d parts", n)
	}
	for i := range uint64(180) {
		w.ack(c, AckDone, 0, i+1, i+1)
	}
	expect(t, "parts of the state of 20 pending messages", parts(), 2)
	w.batch.DeleteConsumer(c.Incarnation())
	w.one()
	expect(t, "parts of a consumer that is gone", parts(), 0)
}

// TestPagesOfMessageIDsAreBounded: as large as headers, IDs would make values of 64 MiB.
func TestPagesOfMessageIDsAreBounded(t *testing.T) {
	w := newWorld(t)
	s := w.stream("S")
	const size, count = 60_000, 100
	for i := range count {
		w.publish(s, "s.a", server.JSMsgId, fmt.Sprintf("%d-%s", i, strings.Repeat("x", size)))
	}
	puts, _ := w.machine.Checkpoint()
	pages := 0
	for _, p := range puts {
		if p.Key[0] != checkpoint.KeyDedup {
			continue
		}
		pages++
		if most := dedup.MaxPageBytes + 2*size; len(p.Value) > most {
			t.Errorf("a page of %d bytes, want at most %d", len(p.Value), most)
		}
	}
	if want := size * count / dedup.MaxPageBytes; pages < want {
		t.Errorf("%d pages, want at least %d", pages, want)
	}
}
