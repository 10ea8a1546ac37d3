package publish

import (
	"maps"
	"slices"
	"time"

	"holdfast/node/internal/serving/frontend"
	"holdfast/node/machine"
)

// The state machine counts the messages that a stream's limits refuse. A shortage keeps a message from the log, so the
// leader counts it. The shortage has an alarm while it lasts, and a publisher with a reply subject gets an error. So
// the ledger needs only the messages whose publishers never learn of it.

// refusalPause lies between two proposals of the counts, so that a flood of refused messages does not wear the disk.
const refusalPause = int64(time.Minute)

// unrecorded has the refusals that the log does not have yet. A change of leader loses them.
type unrecorded struct {
	counts map[machine.Incarnation]machine.Refusals
	dueAt  int64
}

// countShortage counts a publish that is refused before it reaches the log.
func (p *Publisher) countShortage(s *machine.Stream, reply []byte, why frontend.Shortage) {
	p.Admission.Refused(why)
	learns := len(reply) > 0 && !s.Config().NoAck
	if learns || !p.Machine.KeepsLedgers() {
		return
	}
	counts := p.unrecorded.counts[s.Incarnation()]
	switch why {
	case frontend.OfDisk:
		counts.NoSpace++
	case frontend.OfMemory:
		counts.NoMemory++
	default:
		counts.Overload++
	}
	p.unrecorded.counts[s.Incarnation()] = counts
}

// CountForbidden counts a push delivery or a scheduled message that a stream does not store, because its owner lacks the right.
func (p *Publisher) CountForbidden(s *machine.Stream) {
	if p.Machine.KeepsLedgers() {
		counts := p.unrecorded.counts[s.Incarnation()]
		counts.Rights++
		p.unrecorded.counts[s.Incarnation()] = counts
	}
}

func (p *Publisher) recordRefusals(now int64) {
	u := &p.unrecorded
	if len(u.counts) == 0 || now < u.dueAt {
		return
	}
	for _, stream := range slices.Sorted(maps.Keys(u.counts)) {
		p.Batcher.MakeRoom(frontend.CommandOverhead)
		p.Batcher.Builder().CountRefusals(stream, u.counts[stream])
	}
	clear(u.counts)
	u.dueAt = now + refusalPause
}
