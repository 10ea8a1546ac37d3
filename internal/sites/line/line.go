package line

import (
	"slices"

	"holdfast/internal/heap"
)

const (
	// burstTime is how long unused rate is saved under a limit.
	burstTime = second / 4
	// The sender whose turn it is asks again after turnRetry, because time alone can make room. The others are
	// woken, unless the sender before them withdraws.
	turnRetry  = second / 20
	queueRetry = second
	// maxMarks bounds the unconfirmed marks that a sender remembers. A response confirms all earlier marks too.
	maxMarks = 256
)

// Lines are the lines of one node, by the name of their other end. The zero value is ready for use.
type Lines struct{ byName map[string]*line }

// line exists while it has senders, so a new connection starts with a small window.
type line struct {
	window
	name      string
	senders   []*Sender
	waiting   heap.Heap[*waiter]
	turn      int64 // Sender.served at the last reservation
	reserved  int64
	limit     int64 // the rate of the last Grant; 0 for none
	paidUntil int64 // the time until which the limit is used up
}

// Owner is the consumer behind a Sender.
type Owner interface {
	// Wake asks the owner to call Grant soon. It must not call the Sender.
	Wake()
}

// Sender is one consumer's use of a line.
type Sender struct {
	lines *Lines
	line  *line
	owner Owner

	served          int64 // orders the waiting senders; it grows with the bytes sent
	position        heap.Position
	reserved        int64
	grantedAt       int64
	sent, confirmed int64
	marked          int64 // sent at the last mark
	marks           []senderMark
}

type senderMark struct {
	mark
	token string
	sent  int64
}

// waiter is a Sender in the queue of its line.
type waiter Sender

// Before gives the turn to the sender that has had the fewest bytes.
func (w *waiter) Before(other *waiter) bool { return w.served < other.served }

// Position returns the sender's place in the queue.
func (w *waiter) Position() *heap.Position { return &w.position }

// Join adds a sender to a line. The caller must call Leave in the end.
func (ls *Lines) Join(name string, owner Owner) *Sender {
	if ls.byName == nil {
		ls.byName = make(map[string]*line)
	}
	l := ls.byName[name]
	if l == nil {
		l = &line{name: name, window: window{size: firstWindow}}
		ls.byName[name] = l
	}
	s := &Sender{lines: ls, line: l, owner: owner}
	l.senders = append(l.senders, s)
	return s
}

// Leave removes the sender. Its bytes stay in flight until a later mark of another sender is confirmed.
func (s *Sender) Leave() {
	l := s.line
	s.Withdraw()
	s.Reserve(0)
	if l.senders = slices.DeleteFunc(l.senders, func(other *Sender) bool { return other == s }); len(l.senders) == 0 {
		delete(s.lines.byName, l.name)
	}
}

// Owners yields the owners of all senders of the line.
func (s *Sender) Owners(yield func(Owner) bool) {
	for _, other := range s.line.senders {
		if !yield(other.owner) {
			return
		}
	}
}

// Grant returns how many bytes the sender may send. Its first message may be larger. If that is none, the
// sender waits for its turn, and must call Grant or Withdraw when it is woken, and at retryAt. limit caps the
// rate of the whole line, unless it is 0.
func (s *Sender) Grant(now, limit int64) (bytes int, retryAt int64) {
	l := s.line
	s.Withdraw()
	if s.marked-s.confirmed > l.sent-l.arrived+l.size { // the receiver has a whole window that it does not confirm
		return 0, now + queueRetry
	}
	if limit != l.limit {
		l.limit, l.paidUntil = limit, min(l.paidUntil, now)
	}
	s.served = max(s.served, l.turn-l.size)       // an idle sender saves up one window at most
	room, least := l.size-l.flight(now), l.step() // each grant costs a log entry
	if limit > 0 {
		l.paidUntil = max(l.paidUntil, now-burstTime)
		room = min(room, max(now-l.paidUntil, 0)*limit/second)
		least = min(least, limit*burstTime/second)
	}
	first := len(l.waiting) == 0 || s.served <= l.waiting[0].served
	if room -= l.reserved; first && room > 0 {
		s.grantedAt = now
		return int(max(room, least)), 0
	}
	if l.waiting.Put((*waiter)(s)); first {
		return 0, now + turnRetry
	}
	if room > 0 {
		l.wake()
	}
	return 0, now + queueRetry
}

// Withdraw ends the sender's wait for its turn.
func (s *Sender) Withdraw() { s.line.waiting.Remove((*waiter)(s)) }

// Reserve keeps granted bytes from other senders. It replaces the sender's last reservation.
func (s *Sender) Reserve(bytes int) {
	l := s.line
	l.reserved += int64(bytes) - s.reserved
	if s.reserved = int64(bytes); bytes > 0 {
		l.turn = max(l.turn, s.served)
	}
	l.wake()
}

// Release ends the reservation, just before its messages are sent.
func (s *Sender) Release(now int64) {
	if s.reserved > 0 {
		s.line.lead += (min(now-s.grantedAt, second) - s.line.lead) / 4
	}
	s.Reserve(0)
}

func (l *line) wake() {
	if len(l.waiting) > 0 {
		l.waiting[0].owner.Wake()
	}
}

// Sent counts a message, and reports whether a mark is due after it.
func (s *Sender) Sent(bytes int) (markDue bool) {
	l, size := s.line, int64(bytes)
	s.sent, s.served, l.sent = s.sent+size, s.served+size, l.sent+size
	l.pay(size)
	return max(l.unmarked(), s.sent-s.marked) >= l.step()
}

func (l *line) pay(bytes int64) {
	if l.limit > 0 {
		l.paidUntil += bytes * second / l.limit
	}
}

// Mark records a mark behind the messages that were sent. Its response will have the token.
func (s *Sender) Mark(token string, now int64) {
	if s.sent > s.marked { // otherwise many waiting senders could use up a low limit
		s.line.pay(markSize)
	}
	if len(s.marks) == maxMarks {
		s.marks = slices.Delete(s.marks, 1, 2) // the oldest stays for Overdue
	}
	s.marks, s.marked = append(s.marks, senderMark{s.line.mark(now), token, s.sent}), s.sent
}

// Confirm takes the response to a mark. It returns false for an unknown token.
func (s *Sender) Confirm(token string, now int64) bool {
	i := slices.IndexFunc(s.marks, func(m senderMark) bool { return m.token == token })
	if i < 0 {
		return false
	}
	m := s.marks[i]
	s.marks, s.confirmed = s.marks[i+1:], m.sent
	s.line.confirm(m.mark, now)
	s.line.wake()
	return true
}

// Progress returns the sender's own bytes: all that it has sent, and those that are confirmed.
func (s *Sender) Progress() (sent, confirmed int64) { return s.sent, s.confirmed }

// Awaits reports whether a response is outstanding.
func (s *Sender) Awaits() bool { return len(s.marks) > 0 }

// Waits reports whether the sender waits for a response or for its turn. It should then send a mark now and
// then, because a response may have been lost, or belong to a sender that has left.
func (s *Sender) Waits() bool { return s.Awaits() || s.position.InHeap() }

// Overdue returns the token of a mark whose response should have come even over the slowest line, or "".
func (s *Sender) Overdue(now int64) string {
	if len(s.marks) == 0 || now-s.marks[0].at < 2*targetTrip+s.marks[0].flight*second/SlowestRate {
		return ""
	}
	return s.marks[0].token
}

// Rate returns the rate at which the line copies, or 0 if that is not known yet.
func (s *Sender) Rate() int64 {
	const most = 1 << 40
	rate := int64(min(s.line.rate(), most))
	if s.line.limit > 0 {
		return min(rate, s.line.limit)
	}
	return rate
}
