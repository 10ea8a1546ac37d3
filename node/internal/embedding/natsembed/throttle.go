package natsembed

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/internal/embedding/natsprivate"
	"holdfast/node/internal/serving/ratelimit"
	"holdfast/node/internal/serving/rights"
)

// throttle slows the NATS clients that exceed their rate limit, or that flood a stream (pressure.go). It pauses a client's read
// goroutine, and TCP does the rest. The server gives no notice of a close, so no pause is longer than a second.
type throttle struct {
	limits   *ratelimit.Limits // may be nil
	stopped  <-chan struct{}
	pressure atomic.Pointer[pressure] // nil while no stream is filling

	mu      sync.RWMutex
	senders map[uint64]*sender // by connection ID; only those that have sent while there was a limit or a filling stream
}

// sender is the throttle's state for one connection. Only the connection's own goroutine changes it.
type sender struct {
	account string
	limit   *ratelimit.Client // nil for a connection of the HTTP API, which limits its callers itself
	slowed  atomic.Uint64     // messages

	// sentBytes have gone to filling streams in the period that ends at periodEnd.
	sentBytes int
	periodEnd time.Time
}

// ThrottleOf returns the rate limit of a NATS connection in messages per second, or 0 for none. It also returns how many of
// its messages have waited, for that limit or for a flooded stream.
func (s *Server) ThrottleOf(id uint64) (perSecond int, slowed uint64) {
	t := s.links.throttle
	if known := t.find(id); known != nil {
		slowed = known.slowed.Load()
	}
	if !t.limits.HasRules() {
		return 0, slowed
	}
	c, isOpen := natsprivate.FindClient(s.nats, id)
	if !isOpen {
		return 0, slowed
	}
	who := identityOf(c, id)
	// Only an account with JetStream has a link, and so an inspector.
	if slices.ContainsFunc(s.links.all(), func(l *accountLink) bool { return l.name == who.Account }) {
		perSecond = t.limits.NewClient(who).Rate()
	}
	return perSecond, slowed
}

// FollowRateLimits starts the inspection of every account once the node has a rate limit. Any goroutine may call it.
func (ls *Links) FollowRateLimits() {
	if ls.throttle.limits.HasRules() {
		for _, l := range ls.all() {
			l.inspector.require()
		}
	}
}

func identityOf(c natsprivate.Client, id uint64) ratelimit.Identity {
	account, login, name, _ := c.Names()
	return ratelimit.Identity{Protocol: ratelimit.NATS, Account: account, Login: login, Name: name, Connection: id}
}

// pace returns when a message of an account may go on.
func (t *throttle) pace(from natsprivate.Sender, account, subject string, bytes int) {
	mayWait := t.limits.HasRules() || t.pressure.Load().laneOf(account, subject) != nil
	if !mayWait || isExempt(subject) || !from.IsNATSClient() {
		return
	}
	s := t.senderOf(from)
	// A service import shows a message to a second account, where it must not count again.
	wasLimited := s.limit != nil && s.account == account && t.awaitRate(s, from)
	if wasPressed := t.awaitSpace(s, from, account, subject, bytes); wasLimited || wasPressed {
		s.slowed.Add(1)
	}
}

// isExempt reports whether a message is a response, an ack, a request to an API, or for NATS Streaming. A put to a bucket
// of another domain only looks like a request.
func isExempt(subject string) bool {
	return (rights.IsOpenReply(subject) && !strings.Contains(subject, ".API.$KV.")) ||
		strings.HasPrefix(subject, "$SYS.") || strings.HasPrefix(subject, "_STAN.")
}

// awaitRate returns when a message is within its sender's rate limit, and reports whether it has waited.
func (t *throttle) awaitRate(s *sender, from natsprivate.Sender) (hasWaited bool) {
	for {
		delay := s.limit.Take()
		if delay == 0 || !t.beginPause(from) {
			return hasWaited
		}
		s.limit.Wait(delay, t.stopped)
		hasWaited = true
	}
}

// beginPause lets the sender's earlier messages go on. It returns false for a connection that is shared or closed, and
// when the server stops.
func (t *throttle) beginPause(from natsprivate.Sender) bool {
	select {
	case <-t.stopped:
		return false
	default:
	}
	c, isOwn := natsprivate.OwnConnection(from)
	if isOwn {
		c.Flush()
	}
	return isOwn
}

func (t *throttle) find(id uint64) *sender {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.senders[id]
}

func (t *throttle) senderOf(from natsprivate.Sender) *sender {
	id := natsprivate.IDOf(from)
	if s := t.find(id); s != nil {
		return s
	}
	s := &sender{}
	if c, isOwn := natsprivate.OwnConnection(from); isOwn && t.limits != nil {
		who := identityOf(c, id)
		s.account, s.limit = who.Account, t.limits.NewClient(who)
	}
	natsprivate.WhenForgotten(from, t.forget)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.senders[id] = s
	return s
}

func (t *throttle) forget(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.senders, id)
}
