package mqttport

import (
	"crypto/tls"
	"errors"
	"os"
	"sync"
	"time"

	"holdfast/internal/mqtt/packet"
)

// These are amounts of unsent bytes.
const (
	fullBytes    = 128 << 10 // Send reports that the link is full
	drainedBytes = 32 << 10  // a full link is Drained
	// A full link gets only responses. Beyond so many, it stops reading. A large message does not stop that, or the keep-alive.
	maxResponseBytes = 1 << 20
)

// writeStepBytes is the most that one write must achieve within limits.writeWait.
const writeStepBytes = 32 << 10

// writer is the state of a link's writing side. The link's lock guards it.
type writer struct {
	queue     []chunk // nil if nothing waits
	unsent    int     // in the queue, and with the goroutine
	responses int     // bytes that were queued while the link was full
	writing   bool    // a goroutine owns the socket's writing side
	isFull    bool    // the broker waits for Drained
	broken    bool    // a write has failed
}

var writeBuffers = sync.Pool{New: func() any { return new([]byte) }}

func (l *link) Send(packets []byte) (full bool) {
	l.noteDeliveries(packets)
	if l.meter != nil {
		l.meter.sent.add(packets)
	}
	if l.frames == nil {
		return l.send(packets)
	}
	// Each packet gets its own frame. Paho for C reads one packet of a frame, and then waits for the socket.
	buffer := writeBuffers.Get().(*[]byte)
	defer recycle(buffer)
	for len(packets) > 0 {
		size := firstPacketBytes(packets)
		*buffer = appendFrame(*buffer, binaryFrame, packets[:size])
		packets = packets[size:]
	}
	return l.send(*buffer)
}

// firstPacketBytes returns the length of all if they begin with no whole packet.
func firstPacketBytes(packets []byte) int {
	size, _ := packet.Length(packets) // it is 0 after an error too
	if size == 0 {
		return len(packets)
	}
	return min(size, len(packets))
}

func (l *link) sendFrame(kind byte, payload []byte) {
	buffer := writeBuffers.Get().(*[]byte)
	defer recycle(buffer)
	*buffer = appendFrame(*buffer, kind, payload)
	l.send(*buffer)
}

// pong ignores the pings of a device that does not read, because nothing else bounds the responses before its login.
func (l *link) pong(ping []byte) {
	l.mu.Lock()
	isBehind := l.unsent > drainedBytes
	l.mu.Unlock()
	if !isBehind {
		l.sendFrame(pongFrame, ping)
	}
}

func recycle(buffer *[]byte) {
	if cap(*buffer) <= 2*fullBytes {
		*buffer = (*buffer)[:0]
		writeBuffers.Put(buffer)
	}
}

func (l *link) send(units []byte) (full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.endTurn()
	if l.broken {
		return true // Ended follows
	}
	b := units
	if !l.writing && l.tcp != nil {
		b = l.tcp.write(b)
	}
	if len(b) == 0 {
		return l.isFull
	}
	l.enqueue(units, len(units)-len(b))
	l.unsent += len(b)
	if l.isFull {
		l.responses += len(b)
	}
	l.isFull = l.isFull || l.unsent >= fullBytes
	l.startWriting()
	return l.isFull
}

// startWriting needs the lock.
func (l *link) startWriting() {
	if !l.writing {
		l.writing = true
		go l.write()
	}
}

// write runs until the queue is empty.
func (l *link) write() {
	for chunks := l.takeQueue(); chunks != nil; chunks = l.takeQueue() {
		for i, c := range chunks {
			if err := l.writeChunk(c); err != nil {
				l.discard(chunks[i:]...)
				l.failWriting(err)
				return
			}
			l.discard(c)
			chunks[i] = chunk{} // a slow device must not keep its written pieces in RAM
		}
	}
}

func (l *link) writeChunk(c chunk) error {
	if c == (chunk{}) {
		return l.awaitSpace()
	}
	writeStep := func(rest []byte) (int, error) { return l.conn.Write(rest[:min(len(rest), writeStepBytes)]) }
	if secured, hasTLS := l.conn.(*tls.Conn); hasTLS {
		records := recordWriter{conn: secured, unitBytes: l.unitBytes}
		if c.shared != nil {
			records.remaining = pieceBytes // it continues a packet
		}
		writeStep = records.write
	}
	for rest := c.bytes(); len(rest) > 0; {
		_ = l.conn.SetWriteDeadline(time.Now().Add(l.port.limits.writeWait)) // a closed socket fails below
		step, err := writeStep(rest)
		if err != nil {
			return err
		}
		rest = rest[step:]
		l.noteWritten(step)
	}
	return nil
}

// takeQueue returns nil if nothing waits. The goroutine must end then.
func (l *link) takeQueue() (chunks []chunk) {
	l.mu.Lock()
	defer l.mu.Unlock()
	chunks, l.queue = l.queue, nil
	if chunks == nil {
		_ = l.conn.SetWriteDeadline(time.Time{}) // for the writes of send
		l.writing = false
		if l.closed {
			l.changed.Broadcast()
		}
	}
	return chunks
}

func (l *link) noteWritten(count int) {
	l.mu.Lock()
	l.unsent -= count
	isDrained := l.isFull && l.unsent <= drainedBytes && !l.closed
	if isDrained {
		l.isFull = false
		l.responses = 0
		l.changed.Broadcast()
	}
	l.mu.Unlock()
	if isDrained {
		l.reportDrained()
	}
}

// failWriting leaves a broken connection to the reader. A device may have sent packets before it went away.
func (l *link) failWriting(err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		l.end(errNotReading)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.discard(l.queue...)
	l.writer = writer{broken: true}
	l.changed.Broadcast()
}
