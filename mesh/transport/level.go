package transport

import (
	"cmp"
	"fmt"

	"holdfast/protocol"
)

// The dialler's highest level travels in the top byte of its attempt number. A process at
// protocol.BaseLevel sends zero there, and accepts any number, because it only compares the numbers of one
// process. No other part of the hello has free space.
const levelShift = 56

// firstAttempt returns the number below a process's first attempt.
func firstAttempt(level int) uint64 {
	if level == protocol.BaseLevel {
		return 0
	}
	return uint64(level) << levelShift
}

// dialledLevel returns the highest level of the process that dialled an incoming connection.
func (l *link) dialledLevel() int { return cmp.Or(int(l.attempt>>levelShift), protocol.BaseLevel) }

// LevelOf returns the highest level that a member's process supports, or 0 while the link to the
// member is down.
func (t *Transport) LevelOf(name string) int {
	p := t.peer(name)
	if p == nil {
		return 0
	}
	up, _, _ := p.present()
	if up.in == nil {
		return 0
	}
	return up.in.dialledLevel()
}

// RequireLevel raises Options.RequiredLevel. No frame that is queued after the call reaches a
// process that does not support the level.
func (t *Transport) RequireLevel(level int) {
	t.requiredLevel.Store(max(t.requiredLevel.Load(), int32(level)))
	t.eachPeer(func(p *peer) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.in == nil {
			return
		}
		if err := p.outdated(p.in); err != nil {
			p.in.fail(err)
			if p.out != nil {
				p.out.fail(err)
			}
		}
	})
}

// outdated refuses an incoming connection whose process is older than the previous release, or does not support the
// required level. A link needs both directions, so that keeps all frames from the process.
func (p *peer) outdated(in *link) error {
	if own := p.t.options.Level; in.dialledLevel() < own-1 {
		return p.refuse(ReasonVersion, fmt.Sprintf(
			"%s runs a release of holdfast with level %d, and %s one with level %d, but a release runs only beside the one before it: "+
				"put the old release back on %[3]s and upgrade through each release in turn, or install the release of %[3]s on all members",
			p.name, in.dialledLevel(), p.t.options.Self, own))
	}
	required := int(p.t.requiredLevel.Load())
	if in.dialledLevel() >= required {
		return nil
	}
	return p.refuse(ReasonVersion, fmt.Sprintf(
		"the cluster's upgrade to level %d was finalized, and %s runs an older release of holdfast, which supports only level %d: install the release of %s on %[2]s",
		required, p.name, in.dialledLevel(), p.t.options.Self))
}
