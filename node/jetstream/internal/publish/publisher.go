package publish

import (
	"time"

	"holdfast/node/jetstream/internal/advisory"
	"holdfast/node/jetstream/internal/consume"
	"holdfast/node/jetstream/internal/counter"
	"holdfast/node/jetstream/internal/env"
	"holdfast/node/machine"
)

// Publisher takes the messages for the streams of one account into the log, and responds to their publishers.
type Publisher struct {
	*env.Env
	counters  *counter.Totals
	consumers *consume.Set

	atomic atomicBatches
	fast   fastBatches
	zones  zones

	unrecorded    unrecorded     // see refusals.go
	storesOwn     bool           // Store is adding a message of the outbox
	ownSender     machine.Sender // of that message
	lastRepublish republishing   // of the last call of Republished

	unforwarded map[machine.Incarnation]uint64 // in any role; see unforwarded.go

	streams    map[machine.Incarnation]*stream
	lastStream *machine.Stream                 // the last argument of streamOf
	last       *stream                         // its result
	marking    map[machine.Incarnation]*stream // the streams that leave delete markers
	scheduling map[machine.Incarnation]*stream // the streams that allow schedules

	rescheduling map[machine.Incarnation]*rescheduling // the unfinished checks; see reschedule.go

	subjects map[string]int // number of streams that subscribe to each subject
	reserved int            // number of subjects that begin with $ or a wildcard

	guardsSenders bool // at the last call of FollowLevel

	recent [2]struct { // see recentPubAck
		stream machine.Incarnation
		pubAck []byte
	}
	scratch []byte // the header or payload that is being built
}

// Init prepares the Publisher. It calls no other component.
func (p *Publisher) Init(
	e *env.Env, advisor *advisory.Advisor, counters *counter.Totals, consumers *consume.Set,
	limits BatchLimits, loadZone func(name string) (*time.Location, error),
) {
	*p = Publisher{Env: e, counters: counters, consumers: consumers, unforwarded: map[machine.Incarnation]uint64{}}
	p.atomic = atomicBatches{Env: e, advisor: advisor, counters: counters, publisher: p, batchLimits: limits}
	p.fast = fastBatches{Env: e, counters: counters, publisher: p, batchLimits: limits}
	p.zones.load = loadZone
	p.Reset()
}

// Reset drops the state that exists only on a leader.
func (p *Publisher) Reset() {
	p.streams = make(map[machine.Incarnation]*stream)
	p.marking = make(map[machine.Incarnation]*stream)
	p.scheduling = make(map[machine.Incarnation]*stream)
	p.rescheduling = make(map[machine.Incarnation]*rescheduling)
	p.subjects, p.reserved = make(map[string]int), 0
	p.lastStream, p.last = nil, nil
	p.unrecorded = unrecorded{counts: make(map[machine.Incarnation]machine.Refusals)}
	p.atomic.order.Init()
	p.atomic.grouped = make(map[groupKey]*atomicBatch)
	p.fast.order.Init()
}

// Tick expires messages that leave markers, abandons silent batches, and fires the schedules that are due.
func (p *Publisher) Tick(now int64) {
	p.tickMarkers(now)
	p.atomic.tick(now)
	p.fast.tick(now)
	p.tickRescheduling(now)
	p.tickSchedules(now)
	p.proposeRefusals(now)
}

// HasDeadline reports whether a delete marker or a schedule is due at or before that time.
func (p *Publisher) HasDeadline(by int64) bool {
	for inc, st := range p.marking {
		if max(st.endAt, st.nextEndAt) <= by && p.Machine.StreamOf(inc) != nil {
			return true
		}
	}
	for inc, st := range p.scheduling {
		if s := p.Machine.StreamOf(inc); s != nil && (st.unfired == 0 || st.fireAt <= by) {
			if next := s.NextSchedule(); next != 0 && next <= p.Machine.Date(by) {
				return true
			}
		}
	}
	return false
}

// AdoptBatches continues the fast-ingest batches of a stream that an earlier leader began. It follows
// OpenStream.
func (p *Publisher) AdoptBatches(s *machine.Stream) { p.fast.adopt(s, p.streams[s.Incarnation()]) }
