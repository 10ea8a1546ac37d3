package natsembed

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/node/internal/embedding/natsprivate"
	"holdfast/node/internal/serving/rights"
)

// throttle slows the NATS clients that send too much. It pauses a client's read goroutine, so TCP does the rest.
type throttle struct {
	stopped  <-chan struct{}
	pressure atomic.Pointer[pressure] // nil while no stream is filling

	mu      sync.RWMutex
	senders map[uint64]*sender // by connection ID; only those that the throttle has had to look at
}

// sender is the throttle's state for one connection. Only the connection's own goroutine writes it.
type sender struct {
	slowed atomic.Uint64 // messages

	// sentBytes have gone to filling streams in the period that ends at periodEnd.
	sentBytes int
	periodEnd time.Time
}

// pace returns when a message of an account may go on.
func (t *throttle) pace(from natsprivate.Sender, account, subject string, bytes int) {
	if t.pressure.Load() == nil || isExempt(subject) || !from.IsNATSClient() {
		return
	}
	if t.pressure.Load().laneOf(account, subject) == nil {
		return
	}
	s := t.senderOf(from)
	if t.awaitSpace(s, from, account, subject, bytes) {
		s.slowed.Add(1)
	}
}

// exemptPrefixes begin the requests to the server and to NATS Streaming.
var exemptPrefixes = []string{"$SYS.", "_STAN."}

// isExempt reports whether a message is a response, an ack or a request to an API. These are what empties a stream.
func isExempt(subject string) bool {
	return rights.IsOpenReply(subject) || slices.ContainsFunc(exemptPrefixes, func(prefix string) bool { return strings.HasPrefix(subject, prefix) })
}

func (t *throttle) find(id uint64) *sender {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.senders[id]
}

func (t *throttle) senderOf(from natsprivate.Sender) *sender {
	if s := t.find(from.ID()); s != nil {
		return s
	}
	s := &sender{}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.senders[from.ID()] = s
	from.WhenForgotten(t.forget)
	return s
}

func (t *throttle) forget(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.senders, id)
}

// pause waits until a time, or until changed is closed. It returns false at once for a connection that is shared or closed,
// and when the server stops. The server gives no notice of a close, so the caller keeps each pause short.
func (t *throttle) pause(from natsprivate.Sender, until time.Time, changed <-chan struct{}) bool {
	if _, isOwn := from.OwnConnection(); !isOwn {
		return false
	}
	from.Flush()
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-t.stopped:
		return false
	case <-changed:
	case <-timer.C:
	}
	return true
}
