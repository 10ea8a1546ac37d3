package machine

import (
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/msgttl"
	"holdfast/node/machine/internal/nanos"
	"holdfast/node/machine/internal/workbudget"
)

// A stream with MaxAge (max_age) removes each message when it reaches that age, unless the message's
// TTL is "never". The clock is the timestamp of the entries. expiry.go calls these functions.

// nextAgeExpiry returns the time at which the oldest message reaches MaxAge, or 0.
func (s *Stream) nextAgeExpiry() int64 {
	if age := nanos.Span(s.config.MaxAge); age > 0 {
		if seq, ok := s.messages.OldestExpiring(); ok {
			return nanos.Add(s.messages.TimestampOf(seq), age)
		}
	}
	return 0
}

// expireByAge removes the messages that have reached MaxAge at time now, while the budget lasts. It
// returns the remaining budget.
func (s *Stream) expireByAge(now int64, budget int) int {
	age := nanos.Span(s.config.MaxAge)
	if age <= 0 {
		return budget
	}
	for budget > 0 {
		seq, ok := s.messages.OldestExpiring()
		if !ok || s.messages.TimestampOf(seq) > now-age {
			break
		}
		budget -= workbudget.Expire + s.removeExpired(seq, losscause.MaxAge)
	}
	return budget
}

// expiryCause says whether an expired message has reached MaxAge, or else its TTL.
func (s *Stream) expiryCause(seq uint64) losscause.Cause {
	if age := nanos.Span(s.config.MaxAge); age > 0 && s.messages.TimestampOf(seq) <= s.machine.now-age {
		return losscause.MaxAge
	}
	return losscause.TTL
}

// timeLeft returns the time until a live message expires by MaxAge or by its TTL. It returns MaxStamp
// if the message never expires.
func (s *Stream) timeLeft(seq uint64, now int64) int64 {
	timestamp, ttl, left := s.messages.TimestampOf(seq), s.messages.Index().TTL(seq), int64(MaxStamp)
	if age := nanos.Span(s.config.MaxAge); age > 0 && ttl != msgttl.Never {
		left = nanos.Add(timestamp, age) - now
	}
	if ttl > msgttl.Never && s.config.AllowMsgTTL {
		left = min(left, msgttl.End(timestamp, ttl)-now)
	}
	return left
}
