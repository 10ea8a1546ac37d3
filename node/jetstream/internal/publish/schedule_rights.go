package publish

import (
	"time"

	"holdfast/node/machine"
	"holdfast/node/serving/rights"
)

// forbiddenPause is the longest time between two attempts of a forbidden schedule. Each attempt counts as a refusal, so the
// finding lasts for as long as the schedule waits.
const forbiddenPause = int64(time.Hour)

// maxLoggedSchedules bounds the log lines of one stream within forbiddenPause.
const maxLoggedSchedules = 20

// forbiddenSchedules has the due schedules of a stream whose owners lack a right.
type forbiddenSchedules struct {
	sequences map[uint64]bool
	until     int64
}

func (f *forbiddenSchedules) has(seq uint64, now int64) bool {
	return now < f.until && f.sequences[seq]
}

func (f *forbiddenSchedules) add(seq uint64, now int64) {
	if now >= f.until {
		*f = forbiddenSchedules{sequences: map[uint64]bool{}, until: now + forbiddenPause}
	}
	f.sequences[seq] = true
}

// mayFire checks a due schedule against the present rights of its owner, and reports a refusal.
func (p *Publisher) mayFire(s *machine.Stream, st *stream, seq uint64, header []byte) bool {
	err := rights.CheckFiring(p.Rights, s, header)
	if err == nil {
		return true
	}
	st.forbidden.add(seq, p.Node.Now())
	p.CountForbidden(s)
	if len(st.forbidden.sequences) <= maxLoggedSchedules {
		p.Logger.Warn("a schedule waits", "account", p.AccountName, "stream", s.Name(), "sequence", seq, "error", err)
	}
	return false
}

// FollowRights lets the forbidden schedules try again.
func (p *Publisher) FollowRights() {
	for _, st := range p.scheduling { // the order of the map has no effect
		st.forbidden = forbiddenSchedules{}
	}
}
