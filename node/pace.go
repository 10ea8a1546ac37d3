package node

import (
	"time"

	"holdfast/node/member"
)

const (
	// leaderRest is the time between two turns of an idle leader. It equals the heartbeat interval.
	leaderRest = 5 * member.TickInterval
	// followerRest is longer, so that the leader's heartbeat wakes an idle follower before its timer.
	followerRest = 7 * member.TickInterval
	// followerBatch is the time after which any frame makes an idle follower run its ticks.
	followerBatch = 4 * member.TickInterval
	// leaderSilence ends a follower's rest. With followerRest added, it is still below the election
	// timeout, so the tick that starts an election is on time.
	leaderSilence = 2 * leaderRest
	// awakeAfterWork follows client messages, writes and changes of links.
	awakeAfterWork = time.Second
	// awakeAfterCall follows a call, such as the end of a step of the scrub.
	awakeAfterCall = 2 * member.TickInterval
)

// pace decides when the event loop ticks. Waking up is most of what an idle node costs. So an idle
// node rests: it wakes once for each heartbeat, and then runs all ticks that are due. Ticks keep
// their mean rate, and timeouts keep their length.
type pace struct {
	ticked     time.Time     // when the last tick was due
	awakeUntil time.Time     // no rest begins before then
	leader     string        // as of the last status
	heard      time.Time     // when the leader's last frame arrived
	rest       time.Duration // between two timed turns; 0 while the node is awake
}

// resting reports whether the ticks are batched.
func (p *pace) resting() bool { return p.rest != 0 }

// due notes the mail of a turn, and returns the number of ticks to run in that turn. Ticks that the
// loop has missed are dropped: a paused process must not take its pause for the others' silence.
func (p *pace) due(now time.Time, m *mail) int {
	most, least := max(p.rest, member.TickInterval), min(p.rest, followerBatch)
	if p.rest == leaderRest {
		least = leaderRest // heartbeats must stay evenly spaced
	}
	if p.note(now, m); now.Before(p.awakeUntil) {
		p.rest, least = 0, 0
	}
	passed := now.Sub(p.ticked).Truncate(member.TickInterval)
	if passed < least {
		return 0
	}
	p.ticked = p.ticked.Add(passed)
	return int(min(passed, most) / member.TickInterval)
}

func (p *pace) note(now time.Time, m *mail) {
	work := len(m.chunks) > 0 || len(m.written) > 0
	for i := range m.frames {
		f := &m.frames[i]
		if work = work || f.link != nil; f.from == p.leader {
			p.heard = now
		}
	}
	if work {
		p.stayAwake(now.Add(awakeAfterWork))
	} else if len(m.calls) > 0 {
		p.stayAwake(now.Add(awakeAfterCall))
	}
}

func (p *pace) stayAwake(until time.Time) {
	if until.After(p.awakeUntil) {
		p.awakeUntil = until
	}
}

// plan decides after a tick whether the node rests.
func (p *pace) plan(now time.Time, s *Status) {
	p.rest, p.leader = 0, s.Leader
	switch {
	case !s.Serving || now.Before(p.awakeUntil):
	case s.Leader == s.Name:
		p.rest = leaderRest
	case now.Sub(p.heard) < leaderSilence:
		p.rest = followerRest
	}
}

// wake ends a rest, because timed work is near.
func (p *pace) wake() { p.rest = 0 }

// next returns the time of the next turn that only ticks.
func (p *pace) next() time.Time { return p.ticked.Add(max(p.rest, member.TickInterval)) }
