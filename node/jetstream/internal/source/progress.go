package source

import (
	"fmt"
	"time"
)

// The rule: a copy is stalled from its second failed attempt at a message until a message arrives, or the origin has none left.
// A new consumer proves nothing, because a line can carry each request and still break at each delivery.
// A copy is also stalled while its origin says that it withholds a message.

const (
	// stallingFailures is 2, because any change of a leader can end one attempt.
	stallingFailures = 2
	// maxPauseDoublings bounds the pause between two attempts to 128 s.
	maxPauseDoublings = 6
	// withholdingTimeout is how long an origin with a backlog may send only heartbeats. It doubles as the pause does, because
	// the consumer may be waiting for its turn on a slow line.
	withholdingTimeout   = int64(time.Minute)
	withholdingDoublings = 4
)

// failure says why an attempt has ended without a message.
type failure string

const (
	lostDelivery failure = "the delivery was lost; the message may exceed max_payload, or take longer than the line stays up"
	lostContact  failure = "contact with the origin was lost; the message may exceed max_payload, or take longer than the line stays up"
	withheld     failure = "the origin has sent only heartbeats; see its status"
)

// progress follows the attempts of a fetcher to get its next message. Each consumer that the origin grants is one attempt.
type progress struct {
	hasBacklog  bool  // the origin has said that a message waits, and the present attempt has not failed yet
	since       int64 // the time of that statement
	failures    int   // since the last message
	last        failure
	resumeAt    int64  // no attempt begins before this time
	withheldSeq uint64 // the message that the last heartbeat has named, or 0
}

// noteBacklog takes the number of waiting messages that the origin has named.
func (p *progress) noteBacklog(messages uint64, now int64) {
	if messages == 0 {
		*p = progress{}
		return
	}
	p.hasBacklog, p.since = true, now
}

// noteWithheld takes the value of wire.Withheld in a heartbeat, or 0.
func (p *progress) noteWithheld(seq uint64, now int64) {
	p.withheldSeq = seq
	if seq > 0 {
		p.since = now // the backlog still exists, so no new attempt has to find that out
	}
}

// advance follows the arrival of the next message.
func (p *progress) advance(behindIt uint64, now int64) {
	*p = progress{}
	p.noteBacklog(behindIt, now)
}

// fail ends the present attempt.
func (p *progress) fail(cause failure, now int64) {
	if !p.hasBacklog {
		return
	}
	p.hasBacklog, p.last = false, cause
	p.failures++
	// A withheld message costs the line nothing, and the origin needs the consumer to warn of it.
	if p.isStalled() && cause != withheld {
		p.resumeAt = now + requestPause<<min(p.failures-1, maxPauseDoublings)
	}
}

// isOverdue reports whether the backlog should have arrived. Only a new attempt can tell whether it still exists.
func (p *progress) isOverdue(now int64) bool {
	return p.hasBacklog && now-p.since > withholdingTimeout<<min(p.failures, withholdingDoublings)
}

func (p *progress) isStalled() bool { return p.failures >= stallingFailures }

func (p *progress) String() string {
	return fmt.Sprintf("%d attempts to copy the next message have failed; in the last one, %s", p.failures, p.last)
}

// failAttempt gives up the consumer, and asks for another.
func (f *fetcher) failAttempt(cause failure) {
	f.progress.fail(cause, f.set.Node.Now())
	f.broken = true
	f.schedule()
}
