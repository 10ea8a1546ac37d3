package machine

import "holdfast/node/machine/internal/checkpoint"

// Summary is a cheap hash of the replicated state, for members to compare while they serve. It
// covers the limits and outboxes of accounts, and the configuration and counters of every stream and
// consumer. It reads no message, so its cost grows only with the number of streams and
// consumers. It misses a difference that leaves all counters equal; Digest does not.
//
// Machines that applied the same entries have the same summary, whether or not they were
// restored in between. Members send it to each other, so a change needs a new
// cluster level.
func (m *Machine) Summary() uint64 {
	var sum uint64 // a sum does not depend on the order of the maps
	var numbers []uint64
	for _, a := range m.accounts {
		if notices := a.outbox.After(0); len(notices) > 0 {
			sum += mix(notices[0].Number, uint64(len(notices)), m.outboxes.Last())
		}
		if a.limitedBy != 0 {
			sum += mix(uint64(a.limitedBy), uint64(checkpoint.Checksum(a.appendLimits(nil))))
		}
	}
	for _, s := range m.byID {
		sum += mix(uint64(s.incarnation), uint64(s.configSum), s.messages.Count(), s.messages.Bytes(), s.messages.FirstSeq(), s.messages.LastSeq(), uint64(s.messages.LastTimestamp()), s.messages.EverStored(),
			uint64(s.messages.Subjects().Len()), s.dedup.NextPage(), uint64(s.schedules.Len()))
		if !s.identities.IsZero() {
			sum += mix(uint64(s.incarnation), uint64(checkpoint.Checksum(s.identities.Append(nil))))
		}
		if s.ledger != nil {
			numbers = s.ledger.AppendCounters(append(numbers[:0], uint64(s.incarnation)))
			sum += mix(numbers...)
		}
		for _, c := range s.consumers.all {
			numbers = c.position.AppendCounters(append(numbers[:0], uint64(c.incarnation), uint64(c.configSum)))
			numbers = c.savedLosses().AppendCounters(numbers)
			sum += mix(numbers...)
		}
	}
	return sum + m.declared.Sum() + m.streaming.Summary(mix) + m.mqtt.Summary(mix)
}

// mix hashes a list of numbers. Each step is a bijection, so two lists that differ in one
// number never have the same hash.
func mix(numbers ...uint64) (hash uint64) {
	for _, n := range numbers {
		hash = (hash ^ n) * 0x9e3779b97f4a7c15
		hash ^= hash >> 32
	}
	return hash
}
