package main

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"
)

const (
	// ackTime bounds the wait for the last responses of a load.
	ackTime = 30 * time.Second
	// writeBytes is the size at which a publisher writes its buffer to the socket.
	writeBytes = 64 << 10
	// unbounded is the window of a publisher that never waits for a response.
	unbounded = 1 << 60
)

// traffic describes the messages of an asynchronous publisher.
type traffic struct {
	stream string
	size   int   // of a payload, in bytes
	window int64 // the number of publishes that may be outstanding
}

// publisher publishes asynchronously by writing the NATS protocol itself. Like a client library,
// it gives each message a reply subject of its own and checks each response.
type publisher struct {
	traffic
	wire                 *wire
	sent, acked, refused atomic.Int64
	firstRefusal         atomic.Pointer[string]
	progress             chan struct{} // holds a token after responses were read
	stopping             atomic.Bool
	writerDone           chan struct{}
	readerDone           chan struct{}
	readErr              error // valid once readerDone is closed
}

func payload(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.Read(data) // never fails
	return data
}

// startPublisher publishes until finish or close is called.
func startPublisher(address string, load traffic) (*publisher, error) {
	inbox := "_INBOX." + rand.Text()[:22] + "."
	w, err := dial(address, inbox+"*")
	if err != nil {
		return nil, err
	}
	p := &publisher{traffic: load, wire: w, progress: make(chan struct{}, 1),
		writerDone: make(chan struct{}), readerDone: make(chan struct{})}
	go p.read()
	go p.write("PUB " + load.stream + ".load " + inbox)
	return p, nil
}

func (p *publisher) outstanding() int64 { return p.sent.Load() - p.acked.Load() - p.refused.Load() }

func (p *publisher) write(head string) {
	defer close(p.writerDone)
	tail := fmt.Appendf(nil, " %d\r\n%s\r\n", p.size, payload(p.size))
	var out []byte
	for !p.stopping.Load() {
		out = out[:0]
		sent := p.sent.Load()
		for end := sent + p.window - p.outstanding(); sent < end && len(out) < writeBytes; sent++ {
			out = append(strconv.AppendInt(append(out, head...), sent, 36), tail...)
		}
		if len(out) == 0 {
			select {
			case <-p.progress:
				continue
			case <-p.readerDone:
				return
			}
		}
		p.sent.Store(sent)
		if _, err := p.wire.Write(out); err != nil {
			return // the reader reports why the connection ended
		}
	}
}

func (p *publisher) read() {
	defer close(p.readerDone)
	p.readErr = p.wire.receive(func(_, _, body []byte) {
		if isAcknowledgement(body) {
			p.acked.Add(1)
			return
		}
		text := string(body)
		p.firstRefusal.CompareAndSwap(nil, &text)
		p.refused.Add(1)
	}, p.wake)
}

func isAcknowledgement(response []byte) bool {
	return bytes.Contains(response, []byte(`"seq":`)) && !bytes.Contains(response, []byte(`"error"`))
}

func (p *publisher) wake() {
	select {
	case p.progress <- struct{}{}:
	default:
	}
}

// finish stops publishing and waits for the last response. It fails unless every publish was
// acknowledged.
func (p *publisher) finish() error {
	defer p.close()
	p.stopping.Store(true)
	p.wake()
	timeout := time.After(ackTime)
	for writing := p.writerDone; writing != nil || p.outstanding() > 0; {
		select {
		case <-writing:
			writing = nil
		case <-time.After(time.Millisecond):
		case <-p.readerDone:
			return p.lost()
		case <-timeout:
			return fmt.Errorf("%d publishes got no response within %v", p.outstanding(), ackTime)
		}
	}
	if refused := p.refused.Load(); refused > 0 {
		return fmt.Errorf("%d publishes were refused, the first with %q", refused, *p.firstRefusal.Load())
	}
	return nil
}

// lost returns an error if the connection has ended.
func (p *publisher) lost() error {
	select {
	case <-p.readerDone:
		return fmt.Errorf("the publisher lost its connection: %w", p.readErr)
	default:
		return nil
	}
}

// close ends the publisher without waiting for responses.
func (p *publisher) close() {
	p.stopping.Store(true)
	_ = p.wire.Close()
	<-p.writerDone
	<-p.readerDone
}
