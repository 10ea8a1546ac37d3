package machine

import (
	"errors"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/schema"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// A mirror with the metadata FollowDeletesKey drops the messages that its origin no longer has. The leader
// compares the two streams and proposes Batch.DropMessages. A mirror has only the sequences of its origin, so it
// cannot store a marker for a key that has gone. The watchers get a notice instead, which is a delivery without a
// stored message.

// FollowDeletesKey is the key in a mirror's metadata whose value "true" makes it follow deletes.
const FollowDeletesKey = schema.MetadataFollowDeletes

// Drop names a message that a mirror's origin no longer has.
type Drop = command.Drop

// FollowsDeletes reports whether the stream asks to follow deletes, and the cluster's level allows it. DenyDelete
// and DenyPurge are no obstacle, because they restrict clients, and every bucket has the first.
func (s *Stream) FollowsDeletes() bool {
	return asksToFollowDeletes(s.config) && !s.config.Sealed && !s.copying() && s.machine.Level() >= feature.FollowedDeletes
}

func asksToFollowDeletes(config *server.StreamConfig) bool {
	return config.Mirror != nil && config.Metadata[FollowDeletesKey] == "true"
}

// checkKeptTransform refuses an update that removes the subject transform of a mirror that follows deletes. Its older
// messages have subjects that the origin does not list, so the mirror could take them for deleted.
func (s *Stream) checkKeptTransform(config *server.StreamConfig) *server.ApiError {
	removes := s.config.SubjectTransform != nil && config.SubjectTransform == nil
	if !removes || !asksToFollowDeletes(config) || s.machine.Level() < feature.FollowedDeletes {
		return nil
	}
	return validate.InvalidStream("a mirror with the metadata %s must keep its subject transform; create the mirror again without the transform", FollowDeletesKey)
}

// Runs returns at most most ranges of consecutive sequences that have messages, from a sequence on. Each range has
// its first and its last sequence. Up to the sequence end, the stream has no other messages.
func (s *Stream) Runs(from uint64, most int) (runs [][2]uint64, end uint64) {
	runs, complete := s.messages.Index().Runs(from, most)
	if complete {
		return runs, s.messages.LastSeq()
	}
	return runs, runs[len(runs)-1][1]
}

// dropCommand applies a command about followed deletes. It returns false for another command, and below their level.
func (m *Machine) dropCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	switch {
	case m.Level() < feature.FollowedDeletes:
		return false
	case op == command.OpDropMessages:
		s, drops := m.namedStream(body, result), command.ReadDrops(body)
		if s != nil && !body.Failed() {
			result.Seq, result.Err = s.drop(drops)
		}
	case op == command.OpNumberNotices:
		c, count := m.namedConsumer(body, result), body.Uvarint()
		if c != nil && !body.Failed() && c.config.AckPolicy == server.AckNone {
			result.Seq = c.position.NumberNotices(min(count, MaxSlots), m.now)
			c.touch()
		}
	default:
		return false
	}
	return true
}

// drop returns the sequence at which the entry's budget ran out, or 0. It removes at least one message.
func (s *Stream) drop(drops []Drop) (next uint64, err *server.ApiError) {
	if !s.FollowsDeletes() && !s.areKept(drops) {
		return 0, server.NewJSStreamMsgDeleteFailedError(errors.New("the stream does not follow deletes"))
	}
	var gone []string
	subjects := s.messages.Subjects()
	s.purging = true
	for i, d := range drops {
		if i > 0 && s.machine.budget.Cleanup <= 0 {
			next = d.Seq
			break
		}
		id, live := s.messages.Index().SubjectOf(d.Seq)
		if !live {
			continue
		}
		if d.Announce && subjects.Count(id) == 1 {
			gone = append(gone, subjects.Name(id))
		}
		s.evict(d.Seq, losscause.Delete)
	}
	s.purging = false
	if len(gone) > 0 {
		s.machine.event(Event{Kind: EventKeysGone, Stream: s, gone: &gone})
	}
	return next, nil
}

// areKept reports whether a mirror has copied all these messages from histories that it has left.
func (s *Stream) areKept(drops []Drop) bool {
	kept := s.Course().Kept
	return kept > 0 && !s.config.Sealed && !slices.ContainsFunc(drops, func(d Drop) bool { return d.Seq > kept })
}

// removeExpired is remove for a message whose time is over. A bucket that follows deletes reports the end of a key,
// because the origin's marker may expire before the mirror can copy it.
func (s *Stream) removeExpired(seq uint64, cause losscause.Cause) (work int) {
	if s.FollowsDeletes() && strings.HasPrefix(s.config.Name, "KV_") && s.machine.Level() >= feature.ExpiryNotices {
		r, _ := s.messages.Index().Get(seq)
		if subjects := s.messages.Subjects(); subjects.Count(r.Subject) == 1 {
			s.machine.event(Event{Kind: EventKeysGone, Stream: s, Location: s.messages.Locate(&r), gone: &[]string{subjects.Name(r.Subject)}})
		}
	}
	return s.remove(seq, cause)
}

// NumberNotices is Batch.NumberNotices for a cursor. It returns the first consumer sequence.
func (cs *Cursors) NumberNotices(c *Consumer, count int, now int64) uint64 {
	return c.position.NumberNotices(uint64(count), now)
}
