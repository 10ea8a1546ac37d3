package publish

import (
	"cmp"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	natsheader "holdfast/internal/header"
	"holdfast/node/jetstream/internal/wire"
	"holdfast/node/machine"
	"holdfast/node/serving/frontend"
)

const (
	// FiresAtOnce bounds how many schedules of a stream fire in one round.
	FiresAtOnce = 512
	// fireAgain is the delay before a round is tried again that got no result or was not admitted.
	fireAgain = int64(time.Second)
)

// nextDate returns the date of the next batch. Schedules are due at dates, not at times of the log.
func (p *Publisher) nextDate(now int64) int64 { return p.Machine.Date(p.Batcher.NextTimestamp(now)) }

// prepareSchedule returns the header to store, and the preface with the due time if the publish is a
// schedule (ADR-51). A schedule replaces the earlier messages of its subject, so it gets a rollup
// header if it has none.
func (p *Publisher) prepareSchedule(subject, header []byte) ([]byte, frontend.Preface) {
	now := p.nextDate(p.Node.Now())
	due, flaw, is := p.zones.scheduled(subject, header, now, now)
	if !is {
		return header, frontend.Preface{}
	}
	if flaw == machine.ScheduleFine && len(natsheader.Value(header, server.JSMsgRollup)) == 0 {
		header = wire.WithLine(header, server.JSMsgRollup, server.JSMsgRollupSubject)
	}
	return header, frontend.Preface{Kind: machine.PrefaceSchedule, A: uint64(due), B: uint64(flaw)}
}

// CopySchedule returns o with the due time if a message from another stream or from a backup is a schedule.
// Schedules do not fire in a mirror, but the mirror may later become a stream in which they do.
func (p *Publisher) CopySchedule(o machine.Origin, subject, header []byte) machine.Origin {
	if natsheader.Index(header, server.JSSchedulePattern) < 0 {
		return o
	}
	if due, flaw, is := p.zones.scheduled(subject, header, o.Stamp, p.nextDate(p.Node.Now())); is && flaw == machine.ScheduleFine {
		o.Said, o.SaidA = machine.PrefaceSchedule, uint64(due)
	}
	return o
}

// tickSchedules fires the schedules that are due.
func (p *Publisher) tickSchedules(now int64) {
	timestamp := p.nextDate(now)
	var due []machine.Incarnation
	for inc, st := range p.scheduling {
		if s := p.Machine.StreamOf(inc); s != nil && now >= st.fireAt {
			if next := s.NextSchedule(); next != 0 && next <= timestamp {
				due = append(due, inc)
			}
		}
	}
	slices.Sort(due)
	for _, inc := range due {
		p.fireSchedules(p.Machine.StreamOf(inc), p.scheduling[inc], timestamp)
		p.scheduling[inc].fireAt = now + fireAgain
	}
}

// fireSchedules publishes the messages of a stream's due schedules, in the order in which the
// schedules were stored. The next round starts when all of these are decided. An unreadable or forbidden schedule
// stays due, and takes no place of the others.
func (p *Publisher) fireSchedules(s *machine.Stream, st *stream, timestamp int64) {
	var due []machine.DueSchedule
	s.DueSchedules(timestamp, func(one machine.DueSchedule) bool {
		due = append(due, one)
		return len(due) < FiresAtOnce+st.unfired
	})
	slices.SortFunc(due, func(a, b machine.DueSchedule) int { return cmp.Compare(a.Seq, b.Seq) })
	left := 0
	st.unfired = 0
	decided := frontend.OnApplied(func(*machine.Result) {
		if left--; left == 0 {
			st.fireAt = 0
		}
	})
	for _, one := range due {
		target, header, payload, ok := p.scheduledMessage(s, st, one, timestamp)
		if !ok {
			st.unfired++
			continue
		}
		size := len(header) + len(payload)
		disk := frontend.DiskBytes(size, len(target))
		if p.Admission.FreeDiskFor(s) < disk || p.Admission.QueueFull() || !p.Admission.TakeMessageMemory(s, target, header) {
			return
		}
		p.Admission.ChargeDisk(disk)
		p.Batcher.MakeRoom(size + len(target) + 2*frontend.CommandOverhead)
		p.Batcher.AddPreface(frontend.Preface{Kind: machine.PrefaceFire, A: one.Seq, B: uint64(one.Due)})
		p.Batcher.Builder().Publish(s.Incarnation(), target, header, payload)
		p.Batcher.Wait(frontend.Waiter{Completion: decided}, nil)
		p.NoteWrite(s)
		if left++; left == FiresAtOnce {
			return
		}
	}
}

// readSchedule returns the stored message of a schedule and its timetable. The message is valid until the
// next read.
func (p *Publisher) readSchedule(s *machine.Stream, seq uint64) (m machine.Message, table timetable, ok bool) {
	stored, ok := s.Message(seq)
	if ok {
		m, ok = p.Reader.Read(stored.Location)
	}
	if !ok {
		return m, table, false
	}
	zone, ok := p.zones.of(m.Header)
	if !ok {
		p.Logger.Warn("a schedule's time zone is unknown on this node", "stream", s.Name(), "sequence", seq)
		return m, table, false
	}
	if table, ok = readTimetable(string(natsheader.Value(m.Header, server.JSSchedulePattern)), zone); !ok {
		p.Logger.Warn("a schedule's pattern cannot be read", "stream", s.Name(), "sequence", seq)
	}
	return m, table, ok
}

// scheduledMessage builds the message that a schedule publishes. It is a copy of the schedule, or of
// the last message of the subject that the schedule names as its source.
func (p *Publisher) scheduledMessage(
	s *machine.Stream, st *stream, one machine.DueSchedule, timestamp int64,
) (target, header, payload []byte, ok bool) {
	if st.forbidden.has(one.Seq, p.Node.Now()) {
		return nil, nil, nil, false
	}
	m, table, ok := p.readSchedule(s, one.Seq)
	if !ok || !p.mayFire(s, st, one.Seq, m.Header) {
		return nil, nil, nil, false
	}
	m.Header = p.VouchedHeader(s, one.Seq, m.Header)
	value := func(name string) string { return string(natsheader.Value(m.Header, name)) }
	next := server.JSScheduleNextPurge
	if at, ok := table.next(one.Due, timestamp); ok && table.repeats() {
		next = at.Format(time.RFC3339Nano)
	}
	lines := wire.AppendLine(nil, server.JSScheduler, m.Subject)
	lines = wire.AppendLine(lines, server.JSScheduleNext, next)
	if ttl := value(server.JSScheduleTTL); ttl != "" {
		lines = wire.AppendLine(lines, server.JSMessageTTL, ttl)
	}
	if rollup := value(server.JSScheduleRollup); rollup != "" {
		lines = wire.AppendLine(lines, server.JSMsgRollup, rollup)
	}
	target = p.StoredSubject(s, []byte(value(server.JSScheduleTarget)))
	if source, ok := s.Last(value(server.JSScheduleSource)); ok {
		if m, ok = p.Reader.Read(source.Location); !ok {
			return nil, nil, nil, false
		}
		m.Header = p.WithoutOrigin(m.Header) // the source's sender has not asked for this message
	}
	if p.Machine.GuardsSenders() { // the schedule may be a copy
		m.Header = natsheader.WithoutTime(m.Header)
	}
	without := []string{"Nats-Schedule", "Nats-Expected-", server.JSMsgId + ":", server.JSMessageTTL + ":", server.JSMsgRollup + ":", wire.JobPrefix}
	// No device has published the sample. With a device's QoS 0 in its header, no session or bridge would get it.
	without = append(without, "Nmqtt-Pub:0")
	if !s.Config().AllowAtomicPublish { // the stream would refuse a message with the headers of a batch
		without = append(without, "Nats-Batch-")
	}
	header = wire.AppendWithout(nil, m.Header, without...)
	header = append(append(wire.AppendHeaderStart(nil, header), lines...), wire.CRLF...)
	return target, withLeastTTL(s, header), slices.Clone(m.Payload), true
}
