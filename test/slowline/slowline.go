// Package slowline is a TCP relay that behaves like a slow and late line, and can be cut.
//
// All connections share the rate of each direction, packet by packet. The relay reads only as fast as the line
// sends, so the queue forms in the sender's socket. It counts the payload of TCP, and no headers.
package slowline

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Line is a running relay. Its methods are safe for concurrent use.
type Line struct {
	listener net.Listener
	target   string
	delay    time.Duration // one way
	up, down direction
	ended    atomic.Int64
	hangs    atomic.Int64 // counts the calls of Hang
	running  sync.WaitGroup

	mu    sync.Mutex
	whole context.Context // ends when the line is cut
	cut   context.CancelFunc
}

// direction is one half of a line.
type direction struct {
	rate    int // bytes per second, 0 for no limit
	carried atomic.Int64

	mu     sync.Mutex
	freeAt time.Time
}

// Open starts a relay from a free port of host to the address target. 0 kbit means no limit.
func Open(host, target string, kbit int, roundTrip time.Duration) (*Line, error) {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return nil, err
	}
	l := &Line{listener: listener, target: target, delay: roundTrip / 2}
	l.up.rate, l.down.rate = kbit*125, kbit*125
	l.whole, l.cut = context.WithCancel(context.Background())
	l.running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			l.running.Go(func() { l.relay(near) })
		}
	})
	return l, nil
}

// Address is the HOST:PORT to dial.
func (l *Line) Address() string { return l.listener.Addr().String() }

// Carried returns the bytes that have crossed towards the target, and back.
func (l *Line) Carried() (up, down int64) { return l.up.carried.Load(), l.down.carried.Load() }

// Disconnects counts the connections to the target that have ended.
func (l *Line) Disconnects() int64 { return l.ended.Load() }

// Cut closes all connections, drops the bytes in flight, and refuses new connections until Mend.
func (l *Line) Cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut()
}

// Hang leaves the present connections half open: they carry nothing more, and neither end learns of that. New ones work.
func (l *Line) Hang() { l.hangs.Add(1) }

// Mend ends a cut.
func (l *Line) Mend() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.whole.Err() != nil {
		l.whole, l.cut = context.WithCancel(context.Background())
	}
}

// Close ends the relay.
func (l *Line) Close() {
	l.listener.Close()
	l.Cut()
	l.running.Wait()
}

func (l *Line) relay(near net.Conn) {
	defer near.Close()
	l.mu.Lock()
	ctx, end := context.WithCancel(l.whole)
	l.mu.Unlock()
	defer end()
	if !sleepUntil(ctx, time.Now().Add(l.delay)) { // the last packet of TCP's handshake
		return
	}
	far, err := new(net.Dialer).DialContext(ctx, "tcp", l.target)
	if err != nil {
		return
	}
	defer far.Close()
	l.running.Go(func() { l.carry(ctx, &l.up, near, far); end() })
	l.running.Go(func() { l.carry(ctx, &l.down, far, near); end() })
	<-ctx.Done()
	l.ended.Add(1)
}

// readAhead is how far the relay reads ahead of the line, so that a late wake-up does not leave the line idle.
const readAhead = 100 * time.Millisecond

func (l *Line) carry(ctx context.Context, d *direction, from, to net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	hangs := l.hangs.Load()
	packets := make(chan packet, 4096)
	l.running.Go(func() {
		defer close(packets)
		buffer := make([]byte, 64<<10)
		if d.rate > 0 {
			buffer = make([]byte, max(d.rate/50, 500))
		}
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			sent := d.occupy(n)
			select {
			case packets <- packet{append([]byte(nil), buffer[:n]...), sent.Add(l.delay)}:
				sleepUntil(ctx, sent.Add(-readAhead))
			case <-ctx.Done():
				return
			}
		}
	})
	for p := range packets {
		if !sleepUntil(ctx, p.due) {
			return
		}
		if l.hangs.Load() != hangs {
			<-ctx.Done()
			return
		}
		d.carried.Add(int64(len(p.data)))
		if _, err := to.Write(p.data); err != nil {
			return
		}
	}
}

// occupy returns the time at which so many more bytes have been sent.
func (d *direction) occupy(bytes int) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); d.freeAt.Before(now) {
		d.freeAt = now
	}
	if d.rate > 0 {
		d.freeAt = d.freeAt.Add(time.Duration(bytes) * time.Second / time.Duration(d.rate))
	}
	return d.freeAt
}

func sleepUntil(ctx context.Context, at time.Time) bool {
	if pause := time.Until(at); pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return ctx.Err() == nil
}
