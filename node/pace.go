package node

import (
	"slices"
	"time"

	"holdfast/node/member"
)

const (
	// leaderRest is the time between two turns of an idle leader, and so between its heartbeats.
	leaderRest = 10 * member.TickInterval
	// followerRest is how long after the leader's last frame an idle follower wakes by itself. It is
	// below the election timeout, so the tick that starts an election is on time.
	followerRest = 15 * member.TickInterval
	// awakeAfterWork follows client messages, writes and changes of links.
	awakeAfterWork = time.Second
	// awakeAfterCall follows a call, such as the end of a step of the scrub.
	awakeAfterCall = 2 * member.TickInterval
)

// pace decides when the event loop ticks. Waking up is most of what an idle node costs. So an idle
// node rests: it wakes once for each heartbeat, and then runs all ticks that are due. Ticks keep
// their mean rate, and timeouts keep their length.
type pace struct {
	origin     time.Time // of the grid on which ticks are due
	ticked     time.Time // when the last tick was due
	awakeUntil time.Time // no rest begins before then
	restUntil  time.Time // zero while the node is awake
	leader     string    // as of the last status
	heard      time.Time // when the leader's last frame arrived
}

// newPace aligns the grid with the wall clock. The mesh aligns its heartbeats in the same way, so
// one wake-up serves both.
func newPace(now time.Time) *pace {
	origin := now.Add(-time.Duration(now.UnixNano()) % leaderRest)
	return &pace{origin: origin, ticked: now.Add(-now.Sub(origin) % member.TickInterval)}
}

// resting reports whether the ticks are batched.
func (p *pace) resting() bool { return !p.restUntil.IsZero() }

// due notes the mail of a turn, and returns the number of ticks to run in that turn. Ticks that the
// loop has missed are dropped: a paused process must not take its pause for the others' silence.
func (p *pace) due(now time.Time, m *mail) int {
	most := p.next().Sub(p.ticked)
	fromLeader := p.note(now, m)
	if now.Before(p.awakeUntil) {
		p.wake()
	}
	if now.Before(p.restUntil) && !fromLeader {
		return 0
	}
	passed := now.Sub(p.ticked).Truncate(member.TickInterval)
	p.ticked = p.ticked.Add(passed)
	return int(min(passed, most) / member.TickInterval)
}

// isBrief reports whether a turn without ticks may take the mail. It has no call, and it neither ends a rest nor
// brings the leader's frame, on which a resting follower runs its ticks.
func (p *pace) isBrief(m *mail) bool {
	if len(m.calls) > 0 {
		return false
	}
	needsTicks := func(f frame) bool { return f.link != nil || f.from == p.leader }
	return !p.resting() || (len(m.chunks)+len(m.devices)+len(m.written) == 0 && !slices.ContainsFunc(m.frames, needsTicks))
}

func (p *pace) note(now time.Time, m *mail) (fromLeader bool) {
	work := len(m.chunks)+len(m.devices)+len(m.written) > 0
	for i := range m.frames {
		f := &m.frames[i]
		if work = work || f.link != nil; f.from == p.leader {
			p.heard, fromLeader = now, true
		}
	}
	if work {
		p.stayAwake(now.Add(awakeAfterWork))
	} else if len(m.calls) > 0 {
		p.stayAwake(now.Add(awakeAfterCall))
	}
	return fromLeader
}

func (p *pace) stayAwake(until time.Time) {
	if until.After(p.awakeUntil) {
		p.awakeUntil = until
	}
}

// plan decides after a tick whether the node rests.
func (p *pace) plan(now time.Time, s *Status) {
	p.restUntil, p.leader = time.Time{}, s.Leader
	switch {
	case !s.Serving || now.Before(p.awakeUntil):
	case s.Leader == s.Name:
		p.restUntil = p.ticked.Add(leaderRest - p.ticked.Sub(p.origin)%leaderRest)
	case now.Sub(p.heard) < 2*member.TickInterval: // it has just been heard
		p.restUntil = p.ticked.Add(followerRest)
	}
}

// wake ends a rest.
func (p *pace) wake() { p.restUntil = time.Time{} }

// next returns the time of the next turn that only ticks.
func (p *pace) next() time.Time {
	if p.resting() {
		return p.restUntil
	}
	return p.ticked.Add(member.TickInterval)
}
