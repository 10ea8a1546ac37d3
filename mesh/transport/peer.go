package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/protocol"
)

// rememberedStores bounds how many stores of one name are remembered with
// their boot counters; a node that loses its memory again and again has a new
// store each time.
const rememberedStores = 64

// maxTold bounds the complaints that are remembered to log them only once.
const maxTold = 64

// peer is another member as this process sees it.
type peer struct {
	t    *Transport
	name string
	log  *slog.Logger

	hurry    chan struct{} // dial now
	attempts uint64        // the number of the last dial; only the dialler uses it

	// admission is held while a newcomer is judged: one at a time.
	admission sync.Mutex

	mu        sync.Mutex
	closed    atomic.Bool // it is no member, or the transport is closed; written under mu
	listed    string      // its address in our member list; empty: not known
	in        *link       // admitted, may be broken
	out       *link       // accepted, may be broken
	stores    []seenStore
	dialError error // of the last dial; nil if that made a connection
	// places are where to dial it, the next attempt's first: listed and, where that
	// differs, the address that the member itself gave last.
	places []string
	// told holds what was complained of since the link was last up, without its numbers,
	// so that a retry every 500 ms does not fill the log.
	told map[string]bool

	// call is held while a handler method runs: calls never overlap.
	call    sync.Mutex
	up      pair          // under call: the pair that Connected was called for; zero when down
	changed chan struct{} // under call: closed when up changes
	live    atomic.Pointer[link]
}

// pair is the two directions of a link. Invariant when not zero: both ends are
// the same incarnation.
type pair struct{ in, out *link }

// seenStore is the newest process that was seen with a store.
type seenStore struct {
	store       protocol.StoreID
	boot        uint64
	incarnation uint64
}

func newPeer(t *Transport, name string) *peer {
	return &peer{
		t:        t,
		name:     name,
		log:      t.log.With("member", name),
		attempts: firstAttempt(t.options.Level),
		hurry:    make(chan struct{}, 1),
		told:     map[string]bool{},
		changed:  make(chan struct{}),
	}
}

// admit makes l the incoming connection, or returns why not: a RefusedError
// for the other end to hear, or another error for a connection to drop.
func (p *peer) admit(l *link) error {
	p.admission.Lock()
	defer p.admission.Unlock()
	p.mu.Lock()
	err := cmp.Or(p.outdated(l), p.regressed(l.hello))
	rival := p.rival(l.hello)
	found := rival != nil && p.found(rival.hello)
	p.mu.Unlock()
	switch {
	case err != nil:
		return err
	case rival == nil:
	case !rival.ask(p.t.patience()):
		rival.fail(errReplaced)
	case !found:
		return errContested
	default:
		return p.refuse(ReasonDuplicate, fmt.Sprintf(
			"another running process uses the name %s (store %s, incarnation %016x); give each node its own name and stop one of the two",
			p.name, rival.hello.Store, rival.hello.Incarnation))
	}
	return p.setIn(l)
}

// found reports whether it is the process that answers where we dial the member. p.mu is held.
func (p *peer) found(h Hello) bool {
	return p.out != nil && !p.out.isBroken() && p.out.hello.Incarnation == h.Incarnation
}

// rival returns a connection of the process that h cannot replace without
// knowing it dead; nil when there is none. A higher boot counter of the same store
// is no proof: a clone of a running machine has one. p.mu is held.
func (p *peer) rival(h Hello) *link {
	if p.found(h) {
		return nil
	}
	for _, l := range []*link{p.in, p.out} {
		if l != nil && !l.isBroken() && !l.held.Load() && l.hello.Incarnation != h.Incarnation {
			return l
		}
	}
	return nil
}

// setIn puts l in the place of any older incoming connection.
func (p *peer) setIn(l *link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed.Load() {
		return errClosed
	}
	old := p.in
	if old != nil && old.hello.Incarnation == l.hello.Incarnation && old.attempt >= l.attempt {
		return errReplaced // overtaken by a later dial of the same process
	}
	if err := cmp.Or(p.outdated(l), p.regressed(l.hello)); err != nil {
		return err
	}
	p.remember(l.hello)
	p.in = l
	if old != nil {
		old.fail(errReplaced)
	}
	if p.out != nil && p.out.hello.Incarnation != l.hello.Incarnation {
		p.out.fail(errReplaced)
	}
	return nil
}

// setOut makes l the outgoing connection. Only the dialler calls it, after its
// last connection broke.
func (p *peer) setOut(l *link) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed.Load() {
		return errClosed
	}
	if err := p.regressed(l.hello); err != nil {
		return err
	}
	p.remember(l.hello)
	p.out, p.dialError = l, nil
	return nil
}

// regressed refuses a process whose store was already seen with a later boot,
// or with the same boot in another process. p.mu is held.
func (p *peer) regressed(h Hello) error {
	for _, seen := range p.stores {
		if seen.store != h.Store || seen.incarnation == h.Incarnation || seen.boot < h.Boot {
			continue
		}
		return p.refuse(ReasonRegressed, fmt.Sprintf(
			"store %s has boot counter %d but was already seen with %d in another process: this is an old process, a copied store, or a disk that was rolled back",
			h.Store, h.Boot, seen.boot))
	}
	return nil
}

// remember notes who was seen with a store. p.mu is held.
func (p *peer) remember(h Hello) {
	if h.Store == 0 {
		return
	}
	p.stores = slices.DeleteFunc(p.stores, func(s seenStore) bool { return s.store == h.Store })
	if len(p.stores) == rememberedStores {
		p.stores = slices.Delete(p.stores, 0, 1)
	}
	p.stores = append(p.stores, seenStore{store: h.Store, boot: h.Boot, incarnation: h.Incarnation})
}

func (p *peer) refuse(reason Reason, detail string) *RefusedError {
	return &RefusedError{By: p.t.options.Self, Member: p.name, Reason: reason, Detail: detail}
}

// present returns the link as it is, and the hello that is the younger; or,
// when it is down, why.
func (p *peer) present() (up pair, h Hello, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.in == nil || p.out == nil:
		return pair{}, Hello{}, errSilent
	case p.in.isBroken():
		return pair{}, Hello{}, fmt.Errorf("incoming connection: %w", p.in.why())
	case p.out.isBroken():
		return pair{}, Hello{}, fmt.Errorf("outgoing connection: %w", p.out.why())
	case p.in.hello.Incarnation != p.out.hello.Incarnation:
		return pair{}, Hello{}, errReplaced
	}
	h = p.in.hello
	if p.out.since.After(p.in.since) {
		h = p.out.hello
	}
	return pair{in: p.in, out: p.out}, h, nil
}

// settle tells the handler until it knows the present state. Whoever changed
// the state calls it afterwards, holding no lock.
func (p *peer) settle() {
	p.call.Lock()
	defer p.call.Unlock()
	for {
		up, hello, cause := p.present()
		if up == p.up || p.t.ctx.Err() != nil {
			return
		}
		close(p.changed)
		p.changed = make(chan struct{})
		if p.up != (pair{}) {
			p.live.Store(nil)
			p.up.out.forget()
			p.up = pair{}
			if cause == nil {
				cause = errReplaced
			}
			p.log.Debug("mesh: link down", "error", cause)
			p.t.options.Handler.Disconnected(p.name, cause)
			continue
		}
		p.up = up
		p.live.Store(up.out)
		p.log.Debug("mesh: link up", "incarnation", fmt.Sprintf("%016x", hello.Incarnation), "boot", hello.Boot)
		p.mu.Lock()
		clear(p.told)
		p.mu.Unlock()
		p.t.options.Handler.Connected(p.name, hello)
	}
}

// deliver hands a frame that came over l to the handler. When the link is not
// up, it waits: the other end may know a moment earlier that it is.
func (p *peer) deliver(l *link, f frame) {
	for {
		p.call.Lock()
		if p.up.in == l {
			if p.t.ctx.Err() == nil {
				p.t.options.Handler.Frame(p.name, f.kind, f.body)
			}
			p.call.Unlock()
			l.silent.Store(0)
			l.held.Store(false)
			return
		}
		changed := p.changed
		p.call.Unlock()
		l.held.Store(true)
		select {
		case <-changed:
		case <-l.done:
			return
		}
	}
}

// soon makes the dialler dial at once.
func (p *peer) soon() {
	select {
	case p.hurry <- struct{}{}:
	default:
	}
}

// beat keeps both connections alive, or breaks those whose other end is silent.
func (p *peer) beat() {
	p.mu.Lock()
	in, out := p.in, p.out
	p.mu.Unlock()
	for _, l := range []*link{in, out} {
		if l != nil {
			l.beat()
		}
	}
}

// close breaks both connections and lets no new one in.
func (p *peer) close(cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed.Store(true)
	for _, l := range []*link{p.in, p.out} {
		if l != nil {
			l.fail(cause)
		}
	}
}

// complain logs what went wrong with the member, once until the link was up.
func (p *peer) complain(err error) {
	var refused *RefusedError
	var other distrust
	if errors.As(err, &other) {
		refused = p.refuse(ReasonDistrust, other.Error())
	}
	if refused != nil || errors.As(err, &refused) {
		refused.Peer = p.name
		p.t.reportRefusal(refused)
	}
	if errors.Is(err, context.Canceled) || p.t.ctx.Err() != nil {
		return
	}
	text := alike(err.Error())
	p.mu.Lock()
	again := p.told[text]
	if len(p.told) == maxTold {
		clear(p.told)
	}
	p.told[text] = true
	p.mu.Unlock()
	if !again {
		p.log.Warn("mesh: cannot connect to member", "address", p.place(), "error", err)
	}
}

// alike leaves the numbers out of a complaint: the time of day and the port of a
// query are others at every retry.
func alike(text string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, text)
}

// patience is how long a process may take to give a sign of life.
func (t *Transport) patience() time.Duration { return silentBeats * t.options.heartbeat }
