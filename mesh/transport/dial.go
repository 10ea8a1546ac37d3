package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"syscall"
	"time"
)

const (
	firstPause   = 20 * time.Millisecond
	longestPause = 250 * time.Millisecond // well below the time for which blank members listen for outsiders
	connectTime  = 2 * time.Second
	// unreachableGrace is how long a member may be unreachable without a warning. Members
	// do not start at the same moment, and a member closes its port while it switches stores.
	unreachableGrace = 10 * time.Second
)

// unreachable reports whether err only says that the other end is absent or went away,
// as opposed to a refusal or a failure of TLS or of the protocol.
func unreachable(err error) bool {
	var errno syscall.Errno
	return hungUp(err) || errors.As(err, &errno) || errors.Is(err, context.DeadlineExceeded)
}

// hungUp reports whether err says that the other end closed the connection.
func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// backoff is the pause between two dials: doubled at every failure, randomized
// so that members that failed together do not try together.
type backoff struct{ next time.Duration }

// pause returns how long to wait now. A connection that lasted counts as the
// end of the trouble.
func (b *backoff) pause(lasted time.Duration) time.Duration {
	if lasted > longestPause || b.next == 0 {
		b.next = firstPause
	}
	now := b.next
	b.next = min(2*b.next, longestPause)
	return now/2 + rand.N(now/2)
}

// dial keeps the outgoing connection to the peer up until the transport is
// closed.
func (p *peer) dial() {
	var waits backoff
	downSince := time.Now()
	for p.t.ctx.Err() == nil {
		place, waited, err := p.awaitPlace()
		if err != nil {
			return
		}
		began := time.Now()
		if waited {
			downSince = began
		}
		lasted, err := p.connect(place)
		p.settle()
		if err == nil {
			downSince = time.Now()
		} else {
			if !p.closed.Load() && (!unreachable(err) || time.Since(downSince) >= unreachableGrace) {
				p.complain(err)
			}
			if !errors.Is(err, context.Canceled) { // by a hello, which has said where to go
				p.missed(place)
				p.dialFailed(err)
			}
		}
		if p.rest(waits.pause(lasted), p.hurry) {
			// Two members whose connections break as soon as they are up must
			// not spur each other on without end.
			p.rest(firstPause-time.Since(began), nil)
		}
	}
}

// locate notes the address that the member gives of itself. It is dialled at once: the
// member may have moved, and our list may tell of it only after our next reload. What
// answers there is judged as anywhere else. from is where its connection comes from.
func (p *peer) locate(address, from string) {
	if p.t.acceptingTLS == nil && !Loopback(address) {
		return // a plain connection does not leave the machine
	}
	if Loopback(address) && !Loopback(from) {
		p.log.Warn("mesh: the member advertises an address that other nodes cannot reach; correct the member list on that machine", "given", address)
		return
	}
	p.mu.Lock()
	known := slices.Contains(p.places, address) || p.listed == ""
	p.places = []string{address}
	if address != p.listed && p.listed != "" {
		p.places = append(p.places, p.listed)
	}
	p.mu.Unlock()
	if !known {
		p.log.Warn("mesh: the member advertises an address that differs from this node's member list; correct the list, and reload this node", "given", address)
	}
}

// place is where to dial the member now, or "" if that is not known.
func (p *peer) place() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.places) == 0 {
		return ""
	}
	return p.places[0]
}

// missed lets the next attempt go to the other place, if there are two and no hello has
// said anything else since.
func (p *peer) missed(place string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.places[0] == place {
		slices.Reverse(p.places)
	}
}

// rest waits; it reports whether hurry ended it.
func (p *peer) rest(pause time.Duration, hurry <-chan struct{}) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-p.t.ctx.Done():
	case <-hurry:
		return true
	case <-timer.C:
	}
	return false
}

// connect dials a place once, and serves the connection until it breaks. lasted is how
// long it was up.
func (p *peer) connect(place string) (lasted time.Duration, err error) {
	raw, err := p.reach(place)
	if err != nil {
		return 0, fmt.Errorf("dial %s: %w", place, plainCause(err))
	}
	defer p.t.closing(raw)()
	_ = raw.SetDeadline(time.Now().Add(openingTime))
	tune(raw)
	l, err := p.introduce(raw)
	if err != nil {
		return 0, err
	}
	if err := p.setOut(l); err != nil {
		return 0, err
	}
	_ = raw.SetDeadline(time.Time{})
	p.t.tasks.Go(l.writeFrames)
	p.settle()
	l.readFrames(nil)
	return time.Since(l.since), nil
}

// reach opens a TCP connection. An incoming hello of the peer ends the attempt
// at once: it is back, and the attempt may have gone to its dead host.
func (p *peer) reach(place string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(p.t.ctx, connectTime)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result, 1)
	p.t.tasks.Go(func() {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", place)
		done <- result{conn, err}
	})
	for {
		select {
		case r := <-done:
			return r.conn, r.err
		case <-p.hurry:
			cancel()
			defer p.soon()
		}
	}
}

// introduce makes the handshake and exchanges hellos.
func (p *peer) introduce(raw net.Conn) (*link, error) {
	conn := raw
	if config := p.t.diallingTLS(p.name); config != nil {
		secure := tls.Client(&recordBuffer{Conn: withSocketReader(raw)}, config)
		if err := secure.HandshakeContext(p.t.ctx); err != nil {
			return nil, handshakeError(err)
		}
		state := secure.ConnectionState()
		if err := certifies(&state, p.name); err != nil {
			return nil, p.refuse(ReasonIdentity, err.Error())
		}
		conn = secure
	}
	p.attempts++
	body := appendHello(nil, p.t.hello(p.name, p.attempts))
	if _, err := conn.Write(appendOpening(nil, kindHello, body)); err != nil {
		return nil, fmt.Errorf("send hello: %w", plainCause(err))
	}
	ear := &hearing{Conn: conn}
	stream := bufio.NewReaderSize(ear, readBufferBytes)
	h, err := p.answer(stream)
	if err != nil {
		return nil, err
	}
	l := newLink(conn, raw, stream, answerBytes, h)
	ear.link = l
	return l, nil
}

// answerBytes bounds the bodies of what an acceptor sends after its welcome.
const answerBytes = 8

// answer reads the reply to our hello.
func (p *peer) answer(stream *bufio.Reader) (hello, error) {
	f, err := readOpening(stream)
	var other versionError
	var op *net.OpError
	switch {
	case errors.As(err, &other):
		return hello{}, p.t.refusedBy(p.name, ReasonVersion, other.Error())
	case errors.As(err, &op) && op.Op == "remote error":
		return hello{}, handshakeError(err) // TLS 1.3: the acceptor judges our certificate after we are through
	case err != nil:
		return hello{}, fmt.Errorf("no response to the hello: %w", plainCause(err))
	}
	switch f.kind {
	case kindRefused:
		refused, err := decodeRefusal(f.body, p.t.options.Self)
		if err != nil {
			return hello{}, err
		}
		return hello{}, refused
	case kindWelcome:
	default:
		return hello{}, fmt.Errorf("unexpected response of kind %#x to the hello", f.kind)
	}
	h, err := decodeHello(f.body)
	switch {
	case err != nil:
		return hello{}, err
	case h.from != p.name || h.cluster != p.t.options.Cluster:
		return hello{}, p.refuse(ReasonAddress, fmt.Sprintf("its address is in use by %q of cluster %q", h.from, h.cluster))
	}
	return h, nil
}

// tune sends small frames at once; the writer joins what can be joined.
func tune(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetNoDelay(true)
	}
}
