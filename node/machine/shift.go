package machine

import (
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/sources"
	"holdfast/protocol"
)

// A restored origin uses sequences a second time. A shift lets its mirror go on: the mirror keeps its messages, and stores
// the origin's next ones behind them. Commands that copy name the origin's sequences, and the machine adds the offset.
// The leader decides on each shift (node/jetstream/internal/source/shift.go).

type (
	// Course is what a mirror remembers of restores.
	Course = sources.Course
	// Shift lets a mirror follow another history of its origin.
	Shift = command.Shift
	// History says how far a mirror has copied its origin under one identity.
	History = command.History
	// Doubt covers the messages that a mirror may have copied under another identity.
	Doubt = command.Doubt
	// HoldKind says which messages a mirror must not give to MQTT clients.
	HoldKind = command.HoldKind
)

// The kinds of a hold. See internal/command.
const (
	NoHold        = command.NoHold
	HoldIfStopped = command.HoldIfStopped
	HoldUnread    = command.HoldUnread
	HoldByFloor   = command.HoldByFloor
	HoldByTime    = command.HoldByTime
)

// MaxLeftHistories bounds Shift.Left.
const MaxLeftHistories = command.MaxLeftHistories

// passedOverLifetime is how long the count of Batch.PassOver lasts without another.
const passedOverLifetime = int64(24 * time.Hour)

// ShiftsMirrors reports whether the cluster's level allows Batch.ShiftMirror, Batch.PassOver and Batch.HoldFeed.
func (m *Machine) ShiftsMirrors() bool { return m.Level() >= feature.RestoredMirrors }

// Course returns what a mirror remembers of restores. The caller must not change it.
func (s *Stream) Course() *Course { return &s.identities.Course }

// MirrorPosition returns the origin's sequence up to which a mirror wants no message.
func (s *Stream) MirrorPosition() uint64 { return s.messages.LastSeq() - s.Course().Offset }

// PassedOver returns how many messages a mirror has passed over by their dates. It returns 0 if the last of them lies
// a day before the timestamp now.
func (s *Stream) PassedOver(now int64) uint64 {
	if c := s.Course(); now-c.PassedOverAt < passedOverLifetime {
		return c.PassedOver
	}
	return 0
}

// shiftCommand applies a command about restored mirrors. It returns false for another command, and below their level.
func (m *Machine) shiftCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	switch {
	case !m.ShiftsMirrors():
		return false
	case op == command.OpShiftMirror:
		if s, shift := m.namedStream(body, result), command.ReadShift(body); s != nil && !body.Failed() {
			result.Err = s.shift(&shift)
		}
	case op == command.OpPassOver:
		if s, previous, seq, date := m.namedStream(body, result), body.Uvarint(), body.Uvarint(), body.Uvarint(); s != nil && !body.Failed() {
			result.Err = s.passOver(previous, seq, int64(date))
		}
	case op == command.OpHoldFeed:
		if s, kind, floor := m.namedStream(body, result), command.ReadHoldKind(body), body.Uvarint(); s != nil && !body.Failed() {
			s.changeHold(kind, floor)
		}
	default:
		return false
	}
	return true
}

// mayMove reports whether a mirror at one position can take another without an offset below 0.
func (s *Stream) mayMove(from, to uint64) bool {
	return s.config.Mirror != nil && from == s.MirrorPosition() && to <= s.messages.LastSeq()
}

func (s *Stream) shift(shift *Shift) *server.ApiError {
	to := &shift.To
	if !s.mayMove(shift.Previous, to.Position) {
		return server.NewJSStreamSequenceNotMatchError()
	}
	s.Course().Shift(shift, s.messages.LastSeq())
	s.identities.Mirrored = sources.Mirrored{Identity: to.Identity, Seq: to.LastSeq, Stamp: to.LastDate}
	s.touch()
	return nil
}

func (s *Stream) passOver(previous, seq uint64, date int64) *server.ApiError {
	if seq <= previous || !s.mayMove(previous, seq) {
		return server.NewJSStreamSequenceNotMatchError()
	}
	c, now := s.Course(), s.machine.now
	c.Offset = s.messages.LastSeq() - seq
	c.PassedOver, c.PassedOverAt = s.PassedOver(now)+1, now
	s.identities.Mirrored.Seq, s.identities.Mirrored.Stamp = seq, date
	s.touch()
	return nil
}

// beginHolds begins a hold in each mirror that feeds MQTT clients through a named consumer, as that of an invited site does.
// It has no time yet, because the entry of a restore has none.
func (m *Machine) beginHolds(kind HoldKind) {
	for _, inc := range m.mqtt.FeedingStreams() {
		if s := m.byID[inc]; s.config.Mirror != nil && s.config.Mirror.Consumer != nil {
			s.Course().Hold = sources.Hold{Kind: kind}
			s.touch()
		}
	}
}

func (s *Stream) changeHold(kind HoldKind, floor uint64) {
	hold := &s.Course().Hold
	if hold.Kind == NoHold || kind == NoHold {
		return
	}
	hold.Kind, hold.Floor = kind, floor
	if hold.Since == 0 {
		hold.Since = s.machine.now
	}
	s.touch()
}
