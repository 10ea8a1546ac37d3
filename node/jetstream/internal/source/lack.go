package source

import (
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sitelink"
)

// A mirror cannot store a message below its last sequence. So it never gets back what it has dropped before its origin
// was restored, or what its own limits have removed. The counts of each round show such a lack, and the status names it.

// lack is the result of the last comparison of the counts.
type lack struct {
	problem string // "" if the mirror lacks nothing
	// suspectedAt is the origin's first sequence if the last round has found a lack, and otherwise 0.
	suspectedAt uint64
}

// compareCounts takes the origin's response to the round's first request.
func (p *pruner) compareCounts(origin *server.StreamInfo) {
	count, unit := p.lacking(origin)
	if count == 0 {
		p.lack = lack{}
		return
	}
	// A message that expires at both ends may go here first, because the clocks differ. The next round tells.
	own := p.stream.Config()
	expiresAtBoth := (own.AllowMsgTTL || own.MaxAge > 0) && !isLower(own.MaxAge, origin.Config.MaxAge)
	confirmed := !expiresAtBoth || p.lack.suspectedAt == origin.State.FirstSeq || p.lack.problem != ""
	p.lack.suspectedAt = origin.State.FirstSeq
	if !confirmed {
		p.dueAt = min(p.dueAt, p.startedAt+minRoundPause)
		return
	}
	if p.lack.problem == "" {
		p.set.Logger.Warn("a mirror lacks messages that its origin has, and cannot fetch them", "stream", p.stream.Name(), "source", p.source.Name, unit, count)
	}
	p.lack.problem = fmt.Sprintf("the mirror lacks %d %s that its origin has; give it the origin's limits, then delete it and create it again", count, unit)
}

// lacking returns the least number of keys or messages that the origin has, and that the mirror has passed and lacks.
// Lower limits explain a lack of messages, as in a mirror that keeps only recent ones. A bucket needs all its keys.
func (p *pruner) lacking(origin *server.StreamInfo) (count uint64, unit string) {
	own, theirs := p.stream.Config(), &origin.Config
	if len(p.filters) > 0 || own.SubjectTransform != nil || p.source.OptStartSeq > 0 || p.source.OptStartTime != nil {
		return 0, ""
	}
	pending := origin.State.LastSeq - p.position
	beyond := func(there, here uint64) uint64 { return there - min(there, here+pending) }
	keys := beyond(uint64(origin.State.NumSubjects), p.held.subjects)
	if keys > 0 && sitelink.IsBucket(p.source.Name) {
		return keys, "keys"
	}
	keepsLess := isLower(own.MaxAge, theirs.MaxAge) || isLower(own.MaxMsgs, theirs.MaxMsgs) || isLower(own.MaxBytes, theirs.MaxBytes) ||
		isLower(own.MaxMsgsPer, theirs.MaxMsgsPer) || (own.AllowMsgTTL && !theirs.AllowMsgTTL)
	if keepsLess {
		return 0, ""
	}
	return beyond(origin.State.Msgs, p.held.messages), "messages"
}

// isLower reports whether a limit is stricter than another. A limit of 0 or less is none.
func isLower[N ~int64](limit, other N) bool { return limit > 0 && (other <= 0 || limit < other) }
