package source

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/sites/sitelink"
)

// A mirror cannot store a message below its last sequence. So it never gets back what it has dropped before its origin
// was restored, or what its own limits have removed. The counts of each round show such a lack, and the status names it.

// regainsByCopying reports whether the bucket of an invited site has to copy its restored origin again, although it has continued
// there. A purge takes no sequence, so only the counts show that the restore has undone one. This happens once for each restore.
func (p *pruner) regainsByCopying(origin *server.StreamInfo) bool {
	count, _ := p.lacking(origin)
	return count > 0 && p.stream.Course().HasContinued && p.isBucket() && p.isFollowing()
}

// compareCounts takes the origin's response to the round's first request.
func (p *pruner) compareCounts(origin *server.StreamInfo) {
	lack := ""
	own := p.stream.Config()
	const remedy = "; give it the origin's limits, then delete it and create it again"
	expiresSooner := sitelink.IsBucket(p.source.Name) && isLower(own.MaxAge, origin.Config.MaxAge)
	switch count, unit := p.lacking(origin); {
	case count > 0 && expiresSooner:
		lack = fmt.Sprintf("the mirror lacks %d %s that its origin has, and has a shorter ttl of %v"+remedy, count, unit, own.MaxAge)
	case count > 0:
		lack = fmt.Sprintf("the mirror lacks %d %s that its origin has"+remedy, count, unit)
	case expiresSooner: // no count shows it until the next keys have expired
		lack = fmt.Sprintf("the mirror's ttl of %v removes keys that its origin keeps"+remedy, own.MaxAge)
	}
	if lack != "" && p.lack == "" {
		p.set.Logger.Warn("a mirror cannot keep all messages of its origin", "stream", p.stream.Name(), "source", p.source.Name, "error", lack)
	}
	p.lack = lack
}

// lacking returns the least number of keys or messages that the origin has, and that the mirror has passed and lacks.
// Lower limits explain a lack of messages, as in a mirror that keeps only recent ones. A bucket needs all its keys.
func (p *pruner) lacking(origin *server.StreamInfo) (count uint64, unit string) {
	own, theirs := p.stream.Config(), &origin.Config
	if len(p.filters) > 0 || own.SubjectTransform != nil || p.source.OptStartSeq > 0 || p.source.OptStartTime != nil {
		return 0, ""
	}
	excused := origin.State.LastSeq - p.position + p.expiredEarly(origin)
	beyond := func(there, here uint64) uint64 { return there - min(there, here+excused) }
	subjects := beyond(uint64(origin.State.NumSubjects), p.held.subjects)
	switch {
	case subjects > 0 && strings.HasPrefix(p.source.Name, bucketPrefix):
		return subjects, "keys"
	case subjects > 0 && sitelink.IsBucket(p.source.Name):
		return subjects, "messages"
	}
	keepsLess := isLower(own.MaxAge, theirs.MaxAge) || isLower(own.MaxMsgs, theirs.MaxMsgs) || isLower(own.MaxBytes, theirs.MaxBytes) ||
		isLower(own.MaxMsgsPer, theirs.MaxMsgsPer) || (own.AllowMsgTTL && !theirs.AllowMsgTTL)
	if keepsLess {
		return 0, ""
	}
	return beyond(origin.State.Msgs, p.held.messages), "messages"
}

// expiredEarly returns the most messages that may have expired here before they do at the origin, because this
// cluster's clock is ahead. They are no lack.
func (p *pruner) expiredEarly(origin *server.StreamInfo) uint64 {
	own, theirs := p.stream.Config(), &origin.Config
	switch {
	case isLower(own.MaxAge, theirs.MaxAge): // the limits differ, whatever the clocks say
		return 0
	case own.AllowMsgTTL && theirs.AllowMsgTTL: // any message may have a TTL
		return origin.State.Msgs
	case own.MaxAge > 0 && p.set.Time().Sub(origin.State.FirstTime) >= own.MaxAge:
		first := p.firstCompared()
		return first - min(first, origin.State.FirstSeq)
	}
	return 0
}

// isLower reports whether a limit is stricter than another. A limit of 0 or less is none.
func isLower[N ~int64](limit, other N) bool { return limit > 0 && (other <= 0 || limit < other) }
