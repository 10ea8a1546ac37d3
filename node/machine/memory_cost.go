package machine

import (
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/idset"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/ram"
	"holdfast/node/machine/internal/wildcard"
)

// The functions of this file tell the leader how many bytes a command may add to
// Machine.Memory, before it is proposed.

// DeliveryMemory is the bytes that one unacknowledged delivery may add.
const DeliveryMemory = (ram.DeliveryBytes + 2*ram.TimerBytes) * 5 / 4

// DeliveryMemory is the constant of that name, plus a key of usual length if the consumer has keys.
func (c *Consumer) DeliveryMemory() int64 {
	const nameBytes = 64
	if c.HasKeys() {
		return DeliveryMemory + ram.OrderKeyBytes + ram.HolderBytes + nameBytes
	}
	return DeliveryMemory
}

// MessageMemory bounds the bytes that a message adds to a stream, given the lengths of its subject
// and header and the number of consumers. It assumes a new subject and, with a header, a new
// message ID or schedule.
func MessageMemory(subject, header, consumers int) int64 {
	cost := ram.RowBytes + ram.SubjectBytes + ram.SubjectKeyBytes + 2*ram.TextBytes(subject) + int64(consumers/8)
	if header > 0 {
		cost += ram.IDBytes + ram.IDKeyBytes + 2*ram.TextBytes(header)
	}
	return cost
}

// Replaces reports whether a message leaves the size of the state about the same: it is a duplicate,
// or it adds no message ID and displaces an older message. The deletion of a key counts too, although
// its marker may lengthen the key's history.
func Replaces(s *Stream, subject, header []byte) bool {
	var h pubheader.Headers
	h.Read(header)
	config := s.config
	if len(h.ID) > 0 && config.Duplicates > 0 {
		_, duplicate := s.dedup.Find(h.ID, s.machine.timestamp)
		return duplicate
	}
	id, known := s.messages.Subjects().Lookup(subject)
	switch {
	case len(h.Rollup) > 0 && config.AllowRollup:
		return known || !h.RollupOfSubject
	case known && config.MaxMsgsPer > 0 && (int64(s.messages.Subjects().Count(id)) >= config.MaxMsgsPer || pubheader.DeletesKey(header)):
		return true
	case config.Discard != server.DiscardOld:
		return false
	}
	if config.MaxMsgs > 0 && int64(s.messages.Count()) >= config.MaxMsgs {
		return true
	}
	return config.MaxBytes > 0 && s.messages.Count() > 0 && int64(s.messages.Bytes()+s.messages.Bytes()/s.messages.Count()) > config.MaxBytes
}

// StreamMemory returns the bytes that a new stream adds.
func StreamMemory(config *server.StreamConfig) int64 {
	return ram.StreamBytes(config, len(command.EncodeJSON(config)))
}

// StreamUpdateMemory returns the bytes that a new configuration adds to a stream. Numbers and flags
// do not count, so that the limits of a stream can always be lowered.
func StreamUpdateMemory(s *Stream, config *server.StreamConfig) int64 {
	texts := func(c *server.StreamConfig) int64 {
		return ram.StreamBytes(c, len(command.EncodeJSON(&server.StreamConfig{Description: c.Description, Metadata: c.Metadata, Subjects: c.Subjects,
			Sources: c.Sources, SubjectTransform: c.SubjectTransform, RePublish: c.RePublish, Placement: c.Placement, Storage: server.FileStorage})))
	}
	return max(texts(config)-texts(s.config), 0)
}

// ConsumerMemory returns the bytes that a new consumer adds. If the stream has a consumer of that
// name, it returns the bytes that the new configuration adds, without its numbers and flags.
func ConsumerMemory(s *Stream, name string, config *server.ConsumerConfig) int64 {
	subjects, matches := int64(s.messages.Subjects().IDs()), int64(0)
	filters, old := consumerFilters(config), s.consumers.byName[name]
	for _, filter := range filters {
		if matches += idset.ChunkSize / 8; !wildcard.IsLiteral(filter) {
			matches = max(matches, subjects/7)
		}
	}
	if old == nil {
		if config.DeliverPolicy == server.DeliverLastPerSubject && s.config.MaxMsgsPer != 1 && !(len(filters) == 1 && wildcard.IsLiteral(filters[0])) {
			matches += 10 * subjects // the position lists the last message of each
		}
		return ram.ConsumerBytes(config, len(command.EncodeJSON(config))) + matches
	}
	texts := func(c *server.ConsumerConfig) int64 {
		return ram.ConsumerBytes(c, len(command.EncodeJSON(&server.ConsumerConfig{Description: c.Description, Metadata: c.Metadata,
			FilterSubjects: consumerFilters(c), BackOff: c.BackOff, PriorityGroups: c.PriorityGroups})))
	}
	cost := max(texts(config)-texts(old.config), 0)
	if !slices.Equal(filters, old.position.Filters()) {
		cost += matches
	}
	return cost
}

// leastWindow is how many unacknowledged deliveries a consumer may have however short memory is.
const leastWindow = 16

// SpareDeliveries returns how many new messages the consumer can deliver with almost no more memory.
// Messages that were given up at MaxDeliver take memory too. With strict set, they count as
// unacknowledged.
func SpareDeliveries(c *Consumer, strict bool) int {
	spare := max(leastWindow, c.position.Unacked.Cap()/2) - c.position.Unacked.Len()
	if strict {
		spare -= c.position.Unacked.ExhaustedLen()
	}
	return max(spare, 0)
}
