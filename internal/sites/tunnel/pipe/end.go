package pipe

import (
	"errors"
	"fmt"
	"time"

	"holdfast/internal/host/printable"
	"holdfast/internal/sites/line"
)

const (
	// Window is the most bytes that an end holds for its reader.
	Window = 512 << 10
	// SilenceTimeout is how long the other end may stay silent. Its frames may wait behind a large message of a copy.
	SilenceTimeout = line.LongestCrossing + 30*time.Second
	// IdleTimeout is how long a pipe may carry no data.
	IdleTimeout = time.Hour

	beatInterval = 2 * time.Second
	// maxChunkBytes keeps a frame below the size of a fleet report, which every uplink has to carry.
	maxChunkBytes = 16_000
)

var (
	errLost     = errors.New("a part of the data was lost on the uplink")
	errProtocol = errors.New("the other end has broken the protocol of the tunnel")
	errSilent   = fmt.Errorf("the other end has been silent for %.0f s", SilenceTimeout.Seconds())
	errIdle     = fmt.Errorf("the tunnel has carried no data for %.0f minutes", IdleTimeout.Minutes())
)

// End is one end of a pipe. After each call, and at WakeAt, its owner sends what Next returns.
type End struct {
	pace    pace
	retryAt int64 // of the pace, or 0

	// The outgoing stream.
	unsent            []byte
	closed, finished  bool // by the writer, and by a frame
	sent              uint64
	arrived, consumed uint64 // at the other end

	// The incoming stream.
	unread             []byte
	complete           bool // its finish has arrived
	received           uint64
	handed, read       uint64 // the positions after the last Read, and after the last Consume
	owesAcknowledgment bool

	heardAt, spokeAt, dataAt int64
	err                      error
	abort                    []byte // the last frame, until it is sent
}

// New returns an end that sends at most limit bytes a second, unless that is 0.
func New(now, limit int64) *End {
	return &End{pace: newPace(now, limit), heardAt: now, spokeAt: now, dataAt: now}
}

// Writable reports whether the owner may call Write or CloseWrite.
func (e *End) Writable() bool { return len(e.unsent) == 0 && !e.closed }

// Write takes the next bytes of the outgoing stream. The end owns them until it is Writable again.
func (e *End) Write(data []byte) { e.unsent = data }

// CloseWrite finishes the outgoing stream. The incoming stream goes on.
func (e *End) CloseWrite() { e.closed = true }

// Read returns the next bytes of the incoming stream, and whether they are the last. If it returns either, it returns
// nothing more until Consume.
func (e *End) Read() (data []byte, last bool) {
	if e.read < e.handed || e.handed == e.received {
		return nil, false
	}
	data, e.unread, e.handed = e.unread, nil, e.received
	return data, e.complete
}

// Consume reports that the result of Read has reached the reader. That opens the window.
func (e *End) Consume() { e.read, e.owesAcknowledgment = e.handed, true }

// Abort ends the pipe with an error, and tells the other end, unless the pipe has ended.
func (e *End) Abort(reason error) {
	if e.err == nil && !e.isDone() {
		e.err, e.abort = reason, AbortFrame(reason.Error())
	}
}

func (e *End) isDone() bool {
	return e.finished && e.consumed == e.sent && e.complete && e.read == e.received
}

// Result reports whether the pipe has ended, and why. The owner calls it when Next has returned nil.
func (e *End) Result() (ended bool, err error) { return e.err != nil || e.isDone(), e.err }

// Bytes returns how much of each stream has crossed.
func (e *End) Bytes() (sent, received uint64) {
	sent, received = e.sent, e.received
	if e.finished {
		sent--
	}
	if e.complete {
		received--
	}
	return sent, received
}

// Receive takes a message of the other end, and does not keep it. It ignores a message that is no frame.
func (e *End) Receive(message []byte, now int64) {
	if !IsFrame(message) || e.err != nil || e.isDone() {
		return
	}
	f, ok := decode(message)
	switch {
	case f.kind == kindAbort:
		e.err = errors.New(printable.Line(string(f.data), MaxTextBytes))
	case !ok, f.arrived > e.sent, f.consumed > f.arrived:
		e.Abort(errProtocol)
	case f.position > e.received:
		e.Abort(errLost)
	default:
		e.heardAt = now
		e.takeAcknowledgment(f, now)
		e.takeData(f, now)
	}
}

func (e *End) takeAcknowledgment(f frame, now int64) {
	if f.arrived > e.arrived {
		e.arrived = f.arrived
		e.pace.arrived(f.arrived, now)
	}
	e.consumed = max(e.consumed, f.consumed)
}

func (e *End) takeData(f frame, now int64) {
	isDuplicate, isEmpty := f.position < e.received, f.kind == kindData && len(f.data) == 0
	switch {
	case isDuplicate, isEmpty:
		return
	case e.complete, e.received+uint64(len(f.data)) > e.read+Window:
		e.Abort(errProtocol)
	case f.kind == kindFinish:
		e.complete = true
		e.received++
	default:
		e.unread = append(e.unread, f.data...)
		e.received += uint64(len(f.data))
	}
	e.dataAt, e.owesAcknowledgment = now, true
}

// Next returns the next frame to send, or nil.
func (e *End) Next(now int64) []byte {
	switch {
	case now-e.heardAt >= int64(SilenceTimeout):
		e.Abort(errSilent)
	case now-e.dataAt >= int64(IdleTimeout):
		e.Abort(errIdle)
	}
	if e.err != nil {
		last := e.abort
		e.abort = nil
		return last
	}
	f := frame{kind: kindData, position: e.sent, arrived: e.received, consumed: e.read}
	f.data = e.nextChunk(now)
	switch {
	case len(f.data) > 0:
	case e.closed && !e.finished:
		f.kind, e.finished = kindFinish, true
		e.sent++
	case !e.owesAcknowledgment && now-e.spokeAt < int64(beatInterval):
		return nil
	}
	e.spokeAt, e.owesAcknowledgment = now, false
	return f.encode()
}

// nextChunk takes as many of the unsent bytes as both windows allow.
func (e *End) nextChunk(now int64) (chunk []byte) {
	e.retryAt = 0
	size := min(len(e.unsent), maxChunkBytes, Window-int(e.sent-e.consumed))
	if size <= 0 {
		return nil
	}
	var granted int
	granted, e.retryAt = e.pace.grant(now)
	if granted == 0 {
		return nil
	}
	size = min(size, granted)
	chunk, e.unsent = e.unsent[:size], e.unsent[size:]
	e.sent, e.dataAt = e.sent+uint64(size), now
	e.pace.sent(size, e.sent, now)
	return chunk
}

// WakeAt returns when the owner has to call Next again, at the latest.
func (e *End) WakeAt() int64 {
	beatAt := e.spokeAt + int64(beatInterval)
	if e.retryAt == 0 {
		return beatAt
	}
	return min(beatAt, e.retryAt)
}
