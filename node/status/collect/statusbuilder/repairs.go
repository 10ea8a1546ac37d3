package statusbuilder

import (
	"cmp"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/member"
	"holdfast/node/status/collect/streamstats"
	"holdfast/node/status/findings"
	"holdfast/node/status/nodestatus"
)

// noteRepairs returns the member's repairs, with the time at which their number last grew.
func (o *Observer) noteRepairs() nodestatus.RepairStatus {
	r, last := o.member.Repairs(), o.repairs.Last
	if r.Repaired != o.repairs.Entries {
		last = time.Now()
	}
	o.repairs = nodestatus.RepairStatus{
		Entries: r.Repaired, Bytes: r.RepairedBytes, Last: last, DiskFailing: r.Failing, Waiting: r.Waiting, Obstacle: r.Obstacle, Absent: r.Absent,
	}
	return o.repairs
}

// describeRepairs completes a status that has the contents of the members' reports.
func (o *Observer) describeRepairs(s *nodestatus.Status) {
	s.DeclaredLosses = DeclaredLosses(o.member)
	for i := range s.DeclaredLosses.Streams {
		s.DeclaredLosses.Streams[i].Subjects = nil
	}
	s.Gaps = Gaps(o.member)
}

// listedLosers bounds the consumers that `holdfast losses` lists.
const listedLosers = 1000

// AllLosses returns everything that `holdfast losses` lists and clears. It must run on the loop.
func AllLosses(m *member.Member) nodestatus.Losses {
	losses := DeclaredLosses(m)
	losses.Gaps = Gaps(m)
	consumers := streamstats.ListLosses(m.Machine(), func() (now, date int64) { return logClockOf(m) })
	for _, c := range consumers {
		for _, loss := range c.Losses {
			losses.ConsumersIndex = max(losses.ConsumersIndex, loss.Index)
		}
	}
	listed, total := streamstats.First(consumers, listedLosers, nil, streamstats.CompareLosses)
	for _, c := range listed {
		losses.Consumers = append(losses.Consumers, *c)
	}
	losses.MoreConsumers = total - len(listed)
	addMQTTLosses(&losses, m)
	return losses
}

func addMQTTLosses(losses *nodestatus.Losses, m *member.Member) {
	all := streamstats.ListMQTTLosses(m.Machine(), func() (now, date int64) { return logClockOf(m) })
	for i := range all {
		losses.ConsumersIndex = max(losses.ConsumersIndex, all[i].Index)
	}
	listed, total := streamstats.First(all, listedLosers, nil, findings.CompareMQTTLosses)
	for _, l := range listed {
		losses.MQTT = append(losses.MQTT, *l)
	}
	losses.MoreMQTT = total - len(listed)
}

// Gaps returns the gaps of sources and mirrors that the operator has not cleared. It must run on the loop.
func Gaps(m *member.Member) (gaps []nodestatus.Gap) {
	for _, g := range m.Machine().JoinedGaps() {
		gaps = append(gaps, nodestatus.Gap{
			Index: g.Index, Account: g.Account, Stream: g.Stream, AtOrigin: g.AtOrigin, Peer: g.Peer, Reached: g.Reached,
			SequenceRange: nodestatus.SequenceRange{First: g.First, Last: g.Last},
		})
	}
	return gaps
}

// DeclaredLosses returns the losses that a member knows of, with their subjects. It must run on the loop.
func DeclaredLosses(m *member.Member) nodestatus.Losses {
	record := m.DeclaredLosses()
	losses := nodestatus.Losses{Index: record.Index, Messages: record.Messages, Copies: record.Copies}
	for _, s := range record.Streams {
		stream := nodestatus.StreamLosses{
			Account: cmp.Or(s.Account, server.DEFAULT_GLOBAL_ACCOUNT), Name: s.Name, Messages: s.Messages, Copies: s.Copies,
			Incomplete: s.Incomplete, Outdated: s.Outdated, Subjects: s.Subjects,
		}
		for _, r := range s.Sequences {
			stream.Sequences = append(stream.Sequences, nodestatus.SequenceRange(r))
		}
		losses.Streams = append(losses.Streams, stream)
	}
	return losses
}
