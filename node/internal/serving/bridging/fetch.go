package bridging

import (
	"crypto/sha256"

	"holdfast/internal/mqtt/packet"
)

// The site's retained value does not always show what the far side has sent last. The site may have removed it, or a later value
// may have come without its retain flag. So the leader remembers that for a replay.

// maxHeard bounds that memory to about 2 MB. A further topic is treated as after an election.
const maxHeard = 1 << 14

// heardValues has the last stored message that the far side may retain, by the digest of its topic there.
type heardValues map[[sha256.Size]byte]heardValue

type heardValue struct {
	payload    [sha256.Size]byte
	isRetained bool
}

// seesRetainFlags reports whether live messages keep that flag on their way here.
func (l *line) seesRetainFlags() bool { return l.settings.Version == packet.V5 || l.isPrivate() }

// getsRepeats reports whether a SUBSCRIBE for an existing filter brings the retained messages again.
func (l *line) getsRepeats() bool { return l.settings.Version < packet.V5 || l.settings.Resubscribes }

func (l *line) noteHeard(p *packet.Packet) {
	if !l.getsRepeats() || (!p.Retain && l.seesRetainFlags()) {
		return
	}
	d, key := l.dialer, sha256.Sum256([]byte(p.Topic))
	if d.heard == nil {
		d.heard = heardValues{}
	}
	if _, isKnown := d.heard[key]; isKnown || len(d.heard) < maxHeard {
		d.heard[key] = heardValue{payload: sha256.Sum256(p.Payload), isRetained: p.Retain}
	}
}

// isNoNews reports whether the site has had a replayed message, and nothing else on its topic since. It takes whether the site
// retains that payload, whether the site's value is its own, and whether the site's values cross.
func (l *line) isNoNews(p *packet.Packet, isEqual, isOwn, goesOut bool) bool {
	last, isKnown := l.dialer.heard[sha256.Sum256([]byte(p.Topic))]
	isLast := last.payload == sha256.Sum256(p.Payload)
	switch {
	case !goesOut && isLast && last.isRetained:
		return true
	case !isEqual, isOwn && !goesOut: // the far side has never had the site's value
		return false
	}
	return l.seesRetainFlags() || isLast || (isOwn && !isKnown)
}
