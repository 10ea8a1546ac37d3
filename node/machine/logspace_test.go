package machine

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
)

// An entry whose messages went, and then those of earlier entries in its segment,
// takes another message: in one batch, with two streams.
func TestAnEntryWhoseSegmentIsGoneGoesOn(t *testing.T) {
	w := newWorld(t)
	a, b := w.stream("A"), w.stream("B")
	w.publish(a, "a.1")
	w.batch.Publish(b.Incarnation(), []byte("b.1"), nil, []byte("x"))
	w.batch.PurgeStream(b.Incarnation(), server.JSApiStreamPurgeRequest{})
	w.batch.PurgeStream(a.Incarnation(), server.JSApiStreamPurgeRequest{})
	w.batch.Publish(b.Incarnation(), []byte("b.2"), nil, []byte("x"))
	w.apply()
	expect(t, "messages", b.State().Msgs, 1)
	w.publish(a, "a.2")
	w.machine.Checkpoint()
}
