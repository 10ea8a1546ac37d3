package mqttport

import (
	"math"
	"time"

	"holdfast/node/internal/embedding/sockets"
	"holdfast/node/internal/serving/broker/device"
)

// A link copies the packets that its socket does not take, up to fullBytes. A fleet that stops reading would multiply that. So
// once these copies have reached a bound, a link gets only what its socket takes at once. The other messages stay on the disk or
// in the broker's queues, where all receivers share one payload.

// sendBufferShare leaves most of the free third of a writable socket to the last message, which may exceed the space.
const sendBufferShare = 8

var _ device.Pacer = (*link)(nil)

func (l *link) Space() (bytes int) {
	if out := &l.port.outgoing; out.ownBytes.Load() <= out.maxOwnBytes {
		return math.MaxInt
	}
	bufferBytes, isWritable := sockets.SendBuffer(socketOf(l.conn))
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes = bufferBytes/sendBufferShare - l.unsent; isWritable && bytes > 0 {
		return bytes
	}
	if !l.broken { // otherwise Ended follows
		l.queue = append(l.queue, chunk{})
		l.startWriting()
	}
	return 0
}

// awaitSpace is the writer's work for the empty chunk that Space has queued.
func (l *link) awaitSpace() error {
	_ = l.conn.SetWriteDeadline(time.Now().Add(l.port.limits.writeWait)) // a closed socket fails below
	err := sockets.AwaitWritable(socketOf(l.conn))
	if err == nil {
		l.reportDrained()
	}
	return err
}
