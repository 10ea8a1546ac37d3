package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/host/ports"
)

// Transport connects this process with the other members.
type Transport struct {
	options  Options
	log      *slog.Logger
	listener net.Listener

	acceptingTLS *tls.Config              // nil: plain
	diallingTLS  func(string) *tls.Config // returns nil: plain

	listing sync.RWMutex // guards address and peers
	address string       // this member's, as the member list has it
	// peers are all that were ever members. A former member keeps its peer, so that the calls
	// for its name stay in order if it returns.
	peers map[string]*peer

	door          door
	requiredLevel atomic.Int32

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup // every goroutine
	once   sync.Once      // Close
}

// Start listens and begins to dial every other member. It fails when the
// options are contradictory, the address cannot be listened on, or an address
// is not a loopback one and there is neither a secret nor a certificate.
func Start(options Options) (*Transport, error) {
	t, err := newTransport(options)
	if err != nil {
		return nil, fmt.Errorf("start mesh: %w", err)
	}
	t.tasks.Go(t.accept)
	t.tasks.Go(t.beat)
	t.eachPeer(func(p *peer) { t.tasks.Go(p.dial) })
	return t, nil
}

func newTransport(options Options) (*Transport, error) {
	if err := options.complete(); err != nil {
		return nil, err
	}
	accepting, dialling, err := prepareTLS(&options)
	if err != nil {
		return nil, err
	}
	t := &Transport{
		options:      options,
		log:          options.Logger,
		acceptingTLS: accepting,
		diallingTLS:  dialling,
		peers:        map[string]*peer{},
	}
	if t.listener, err = ports.Listen(options.Listen); err != nil {
		return nil, err
	}
	t.requiredLevel.Store(int32(options.RequiredLevel))
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.list(options.Members)
	return t, nil
}

// Addr is the address that the transport listens on.
func (t *Transport) Addr() net.Addr { return t.listener.Addr() }

// Send queues a frame for name and returns at once. It returns false, and
// drops the frame, when the link is down, when the member is unknown, when
// the body is larger than MaxFrame or the kind above MaxKind, or when more than
// MaxQueued bytes would wait (a frame always fits an empty queue). The body
// may come in parts; none may be changed afterwards.
func (t *Transport) Send(name string, kind byte, body []byte, rest ...[]byte) bool {
	return t.queue(name, frame{kind: kind, body: body, rest: rest}, 0)
}

// Buffer is like Send, but small frames may wait for the next Flush.
func (t *Transport) Buffer(name string, kind byte, body []byte, rest ...[]byte) bool {
	return t.queue(name, frame{kind: kind, body: body, rest: rest}, maxFlushBytes)
}

// queue queues a frame, and wakes the link's writer if more than patience bytes wait.
func (t *Transport) queue(name string, f frame, patience int) bool {
	p := t.peer(name)
	if p == nil || f.kind > MaxKind || f.bodyBytes() > t.options.MaxFrame {
		return false
	}
	l := p.live.Load()
	return l != nil && l.send(f, t.options.MaxQueued, patience)
}

// Flush sends the frames that Buffer has queued. It writes them itself as far as the sockets take
// them at once, which is faster than waking a goroutine. It never waits for the network.
func (t *Transport) Flush() {
	t.eachPeer(func(p *peer) {
		if l := p.live.Load(); l != nil {
			l.flush()
		}
	})
}

// Arriving is how many bytes have come from name so far while a frame of that kind is
// on its way in and not yet whole, and 0 while none is. What name has sent behind that
// frame cannot be here.
func (t *Transport) Arriving(name string, kind byte) int64 {
	p := t.peer(name)
	if p == nil {
		return 0
	}
	p.mu.Lock()
	in := p.in
	p.mu.Unlock()
	if in == nil || in.frames.arriving.Load() != int32(kind)+1 {
		return 0
	}
	return in.heard.Load()
}

// Close breaks all connections and waits until every goroutine of the
// transport has ended. No handler method is called after it returned; it does
// not report the links that it breaks.
func (t *Transport) Close() {
	t.once.Do(func() {
		t.cancel()
		t.listener.Close()
		t.eachPeer(func(p *peer) { p.close(errClosed) })
	})
	t.tasks.Wait()
}

// beat keeps the connections alive and finds the dead ones.
func (t *Transport) beat() {
	// Beats fall on multiples of the interval on the wall clock. An idle process then sends its own
	// and reads those of all other members in one wake-up.
	interval := t.options.heartbeat
	pause := func() time.Duration { return time.Until(time.Now().Add(interval).Round(interval)) }
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for {
		select {
		case <-t.ctx.Done():
			return
		case <-timer.C:
		}
		timer.Reset(min(pause(), 2*interval)) // the clock may be set back meanwhile
		t.eachPeer((*peer).beat)
	}
}

// closing ties a connection to a piece of work: it is closed when the work ends
// (the function returned) or the transport is closed, whichever is first.
func (t *Transport) closing(conn net.Conn) (end func()) {
	stop := context.AfterFunc(t.ctx, func() { conn.Close() })
	return func() {
		stop()
		conn.Close()
	}
}

// hello is what this process says of itself to a member.
func (t *Transport) hello(to string, attempt uint64) hello {
	t.listing.RLock()
	address := t.address
	t.listing.RUnlock()
	h := hello{
		cluster:     t.options.Cluster,
		from:        t.options.Self,
		to:          to,
		address:     address,
		incarnation: t.options.Incarnation,
		attempt:     attempt,
		presence:    t.options.Hello(),
	}
	if len(h.presence.Status) > MaxStatus {
		panic(fmt.Sprintf("mesh: status of %d bytes in a hello, at most %d are allowed", len(h.presence.Status), MaxStatus))
	}
	return h
}

// refusedBy is a refusal of this process by another.
func (t *Transport) refusedBy(name string, reason Reason, detail string) *RefusedError {
	return &RefusedError{By: name, Member: t.options.Self, Reason: reason, Detail: detail}
}

// reportRefusal tells the owner.
func (t *Transport) reportRefusal(refused *RefusedError) {
	if t.options.Refused != nil && t.ctx.Err() == nil {
		t.options.Refused(refused)
	}
}
