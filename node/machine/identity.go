package machine

import (
	"encoding/binary"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// A founding may continue a log that has lost its end, and a restore ends with a founding. Streams then
// use sequences again that another cluster has copied already. A founder cannot always know of the loss,
// so every founding gives every stream a new identity. A receiver that names a former identity continues
// no later than where that identity ended.
//
// The founder's log may also end with entries that were never committed, as when it was a leader that was cut off.
// The lost stores may have given their sequences to other messages, so a receiver may lack them although it is ahead.

// TracksIdentities reports whether the cluster's level lets a founding renew the identities of streams,
// and allows Batch.AdoptOrigin and Batch.ResumeConsumer.
func (m *Machine) TracksIdentities() bool { return m.Level() >= feature.StreamIdentities }

// Pass applies an entry of another kind than batch. Only a founding changes the state.
func (m *Machine) Pass(entry *protocol.Entry) {
	m.Skip(entry.Index)
	if entry.Kind != protocol.KindFound || !m.TracksIdentities() {
		return
	}
	founding, _ := protocol.DecodeFounding(entry.Data, entry.Index) // replication accepts no malformed founding
	for _, s := range m.Streams() {
		confirmed := s.messages.LastSeq()
		if founding.Unconfirmed > 0 && m.Level() >= feature.UnconfirmedMessages {
			confirmed = s.messages.LastBeforeEntry(entry.Index - founding.Unconfirmed)
		}
		s.identities.Renew(entry.Lineage.ID, s.messages.LastSeq(), confirmed)
		s.touch()
		for _, c := range s.consumers.all {
			if c.feedsStream() {
				c.resumption.awaited = true
				c.touch()
			}
		}
	}
	if founding.Voter.IsBackup() && m.ShiftsMirrors() {
		m.beginHolds(HoldUnread)
	}
	m.mqtt.Founded()
	m.memory.update()
}

// Identity names the stream's history. Under one identity, a sequence never stands for two committed messages.
func (s *Stream) Identity() string { return s.identities.Current(StreamIdentity(s.Created())) }

// Inherited returns the stream's last sequence at the start of its identity, or 0 if that is its first.
func (s *Stream) Inherited() uint64 { return s.identities.Inherited() }

// FormerIdentity returns the stream's last sequence at the end of an identity that it had before.
// It reports false for any other identity.
func (s *Stream) FormerIdentity(identity string) (shared uint64, ok bool) {
	shared, _, ok = s.identities.Former(StreamIdentity(s.Created()), identity)
	return shared, ok
}

// SharedWithCopy is FormerIdentity for a copy whose last message has that sequence and date. The date is in nanoseconds
// since 1970, or 0 if it is unknown. The result leaves out the founder's unconfirmed messages if the copy has a message
// that the stream has lost, because the histories may then have parted before them.
func (s *Stream) SharedWithCopy(identity string, seq uint64, date int64) (shared uint64, ok bool) {
	last, confirmed, ok := s.identities.Former(StreamIdentity(s.Created()), identity)
	own, found := s.Message(seq)
	differs := found && date != 0 && own.Stamp != date
	if seq > last || differs {
		return confirmed, ok
	}
	return last, ok
}

// Mirrored returns the identity of a mirror's origin, or "" if it has adopted none. It also returns the
// sequence of the last copied message, and its date at the origin in nanoseconds since 1970.
func (s *Stream) Mirrored() (identity string, seq uint64, stamp int64) {
	known := s.identities.Mirrored
	if known.Seq == 0 { // the message was copied at a lower level; its date is the origin's unless that lay ahead
		return known.Identity, s.messages.LastSeq(), s.messages.Date(s.messages.LastTimestamp())
	}
	return known.Identity, known.Seq, known.Stamp
}

// identityCommand applies a command about identities. It returns false for another command, and below
// their level.
func (m *Machine) identityCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	switch {
	case !m.TracksIdentities():
		return false
	case op == command.OpAdoptOrigin:
		if s, identity := m.namedStream(body, result), rest(body); s != nil && !body.Failed() {
			s.identities.Mirrored.Identity = string(identity)
			s.touch()
		}
	case op == command.OpResumeConsumer:
		if c, seq := m.namedConsumer(body, result), body.Uvarint(); c != nil && !body.Failed() {
			result.Err = c.resume(min(seq, c.stream.messages.LastSeq()+1), result)
		}
	default:
		return false
	}
	return true
}

// resumption is the state with which a consumer that feeds a stream gets over a founding.
type resumption struct {
	awaited bool // see AwaitsReset
	// The receiver has the consumer's messages from sequence from up to, but not including, end. The review
	// removes them from a work queue.
	from, end uint64
}

// append encodes the state for a checkpoint. It appends nothing for the zero value.
func (r resumption) append(dst []byte) []byte {
	if r == (resumption{}) {
		return dst
	}
	return binary.AppendUvarint(binary.AppendUvarint(command.AppendFlag(dst, r.awaited), r.from), r.end)
}

func readResumption(r *protocol.Reader) resumption {
	return resumption{awaited: r.Byte() == 1, from: r.Uvarint(), end: r.Uvarint()}
}

// feedsStream reports whether the consumer is of a kind that delivers to a mirror or a source.
func (c *Consumer) feedsStream() bool {
	return c.config.FlowControl && (!limitable(c.config) || c.config.AckPolicy == server.AckFlowControl)
}

// AwaitsReset reports that the consumer's receiver has not learned the stream's current identity. The front
// end must send it no messages and no flow control: it would take new messages for those that it has, and
// acknowledge them.
func (c *Consumer) AwaitsReset() bool { return c.resumption.awaited }

// resume applies a resume command.
func (c *Consumer) resume(seq uint64, result *Result) *server.ApiError {
	s, from := c.stream, c.State().AckFloor.Stream+1
	if seq <= from {
		return c.reset(0, result)
	}
	c.restart(seq, result)
	if c.KeepsConfirmed() { // the receiver's position replaces the lost acks
		c.confirm(seq - 1)
	}
	if s.config.Retention != server.WorkQueuePolicy {
		return nil
	}
	for _, other := range s.consumers.all {
		if other.resumption.end > 0 && s.review.end == 0 { // its review is over, and its filter may have changed
			other.resumption.from, other.resumption.end = 0, 0
			other.touch()
		}
	}
	if c.resumption.end == 0 {
		c.resumption.from = from
	}
	c.resumption.end = seq
	s.reviewPart(from, seq, true)
	return nil
}

// resumedOver reports whether a consumer has resumed behind one of its messages, which has that subject.
func (s *Stream) resumedOver(seq uint64, subject uint32) bool {
	s.machine.budget.Cleanup -= len(s.consumers.all)
	return slices.ContainsFunc(s.consumers.all, func(c *Consumer) bool {
		return c.resumption.from <= seq && seq < c.resumption.end && c.position.Wants(subject)
	})
}
