package machine

import (
	"bytes"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
)

// The functions of this file tell the leader how many bytes a command may add to
// Machine.Memory, before it is proposed.

// DeliveryMemory is what one unacknowledged delivery may add.
const DeliveryMemory = (deliveredBytes + 2*timerBytes) * 5 / 4

// MessageMemory bounds what a message with a subject and a header of these lengths adds to
// a stream with so many consumers. It assumes a new subject and, with a header, a new
// message ID or schedule.
func MessageMemory(subject, header, consumers int) int64 {
	cost := rowBytes + subjectBytes + subjectKeyBytes + 2*textBytes(subject) + int64(consumers/8)
	if header > 0 {
		cost += idBytes + idKeyBytes + 2*textBytes(header)
	}
	return cost
}

// Replaces reports whether a message leaves the state about as large as it is: it is a
// duplicate, or it brings no new message ID and an older message goes for it. The deletion
// of a key counts as well, although its marker may lengthen the key's history.
func Replaces(s *Stream, subject, header []byte) bool {
	var h publishHeaders
	h.read(header)
	config := s.config
	if len(h.id) > 0 && config.Duplicates > 0 {
		_, duplicate := s.dedup.find(h.id, s.machine.stamp-span(config.Duplicates))
		return duplicate
	}
	id, known := s.subjects.lookup(subject)
	switch {
	case len(h.rollup) > 0 && config.AllowRollup:
		return known || !h.rollupOfSubject
	case known && config.MaxMsgsPer > 0 && (int64(s.subjects.list[id].count) >= config.MaxMsgsPer || deletesKey(header)):
		return true
	case config.Discard != server.DiscardOld:
		return false
	}
	if config.MaxMsgs > 0 && int64(s.msgs) >= config.MaxMsgs {
		return true
	}
	return config.MaxBytes > 0 && s.msgs > 0 && int64(s.bytes+s.bytes/s.msgs) > config.MaxBytes
}

func deletesKey(header []byte) bool { return bytes.Contains(header, []byte("\r\nKV-Operation: DEL")) }

// StreamMemory is what a new stream adds.
func StreamMemory(config *server.StreamConfig) int64 {
	return streamConfigBytes(config, len(encodeJSON(config)))
}

// StreamUpdateMemory is what a new configuration adds to a stream. Numbers and flags do not
// count, so that the limits of a stream can always be lowered.
func StreamUpdateMemory(s *Stream, config *server.StreamConfig) int64 {
	texts := func(c *server.StreamConfig) int64 {
		return streamConfigBytes(c, len(encodeJSON(&server.StreamConfig{Description: c.Description, Metadata: c.Metadata, Subjects: c.Subjects,
			Sources: c.Sources, SubjectTransform: c.SubjectTransform, RePublish: c.RePublish, Placement: c.Placement, Storage: server.FileStorage})))
	}
	return max(texts(config)-texts(s.config), 0)
}

// ConsumerMemory is what a consumer adds to a stream, or, if the stream has one of that name,
// what the new configuration adds, apart from its numbers and flags.
func ConsumerMemory(s *Stream, name string, config *server.ConsumerConfig) int64 {
	subjects, matches := int64(len(s.subjects.list)), int64(0)
	filters, old := consumerFilters(config), s.byName[name]
	for _, filter := range filters {
		if matches += idsPerChunk / 8; !isLiteral(filter) {
			matches = max(matches, subjects/7)
		}
	}
	if old == nil {
		if config.DeliverPolicy == server.DeliverLastPerSubject && s.config.MaxMsgsPer != 1 && !(len(filters) == 1 && isLiteral(filters[0])) {
			matches += 10 * subjects // Consumer.skips
		}
		return consumerConfigBytes(config, len(encodeJSON(config))) + matches
	}
	texts := func(c *server.ConsumerConfig) int64 {
		return consumerConfigBytes(c, len(encodeJSON(&server.ConsumerConfig{Description: c.Description, Metadata: c.Metadata,
			FilterSubjects: consumerFilters(c), BackOff: c.BackOff, PriorityGroups: c.PriorityGroups})))
	}
	cost := max(texts(config)-texts(old.config), 0)
	if !slices.Equal(filters, old.filters) {
		cost += matches
	}
	return cost
}

// leastWindow is how many unacknowledged deliveries a consumer may have however short memory is.
const leastWindow = 16

// SpareDeliveries is how many new messages the consumer can be given without more memory to
// speak of. Messages that were given up at MaxDeliver take memory too: with strict set, they
// count as unacknowledged.
func SpareDeliveries(c *Consumer, strict bool) int {
	spare := max(leastWindow, cap(c.pending.items)/2) - c.pending.count
	if strict {
		spare -= len(c.exhausted)
	}
	return max(spare, 0)
}

func streamConfigBytes(c *server.StreamConfig, encoded int) int64 {
	return int64(streamBytes + configCopies*encoded + len(c.Metadata)*metadataKeyBytes + (len(c.Subjects)+len(c.Sources))*patternBytes)
}

func consumerConfigBytes(c *server.ConsumerConfig, encoded int) int64 {
	filters := len(c.FilterSubjects) + min(len(c.FilterSubject), 1)
	return int64(consumerBytes + configCopies*encoded + len(c.Metadata)*metadataKeyBytes + filters*filterBytes)
}
