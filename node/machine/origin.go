package machine

import (
	"math"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/msgindex"
	"holdfast/node/machine/internal/pubheader"
	"holdfast/node/machine/internal/validate"
	"holdfast/protocol"
)

// A mirror or a stream with sources copies messages from other streams. The leader fetches them and
// proposes each with its Origin. The machine stores a message only if it directly follows the last
// one that was copied; package sources records the positions.

// A mirror serves direct reads for its origin once it has been fewer than mirrorReadyBelow messages
// behind (dgetCaughtUpThresh of the NATS server).
const mirrorReadyBelow = 10

// origin applies an OpOrigin, which describes the next publish.
func (m *Machine) origin(body *protocol.Reader, result *Result) {
	s := m.namedStream(body, result)
	o := &m.nextOrigin
	*o = command.ReadOrigin(body)
	if s != nil {
		o.Stream = s.incarnation
	}
	if o.Seq <= o.Previous || o.Seq > validate.MaxSequence {
		o.Stream = 0 // matches no stream
	}
}

// take stores a message from another stream, if it is the next one.
func (s *Stream) take(o *command.OriginCommand, message *Message, h *pubheader.Headers, p *command.Precondition, r *msgindex.Record, result *Result) *server.ApiError {
	mirrors := len(o.Source) == 0 && (s.config.Mirror != nil || s.copying()) && o.Previous == s.MirrorPosition() && o.Seq <= s.maxMirrorPosition()
	follows := len(o.Source) > 0 && s.sources.Follows(o)
	if o.Stream != s.incarnation || !mirrors && !follows {
		return server.NewJSStreamSequenceNotMatchError()
	}
	if s.migration.Open && s.config.Sealed {
		return server.NewJSStreamSealedError()
	}
	if follows && s.sources.CopiedBefore(o, h.Source) {
		result.Duplicate = true
		s.advanceSource(o, message, 0)
		return nil
	}
	if err := s.admission.CheckUsage(message, r.Content, nil); err != nil {
		return err
	}
	if len(message.Header) > math.MaxUint16 {
		return server.NewJSStreamHeaderExceedsMaximumError()
	}
	switch {
	case mirrors:
		s.takeForMirror(o, message, h, p, r, result)
		return nil
	case s.config.AllowMsgCounter && !s.admission.Holds(p, message, nil):
		result.Unmet = true
		return nil
	}
	seq, err := s.admission.CheckSourced(message, h, p, r.Content)
	if err != nil {
		return err
	}
	if seq > 0 {
		result.Seq, result.Duplicate = seq, true
		s.advanceSource(o, message, 0)
	} else {
		result.Seq = s.accept(message, h, &command.NoPrecondition, r)
		s.advanceSource(o, message, result.Seq)
	}
	return nil
}

// advanceSource moves a source past a message. At is the message's sequence in this stream, or 0 for a duplicate.
func (s *Stream) advanceSource(o *command.OriginCommand, message *Message, at uint64) {
	s.sources.Advance(o, at)
	if s.machine.TracksReceivers() {
		s.sources.KeepDate(o)
	}
	if s.machine.Level() >= feature.DailyBytes {
		s.sources.CountBytes(o.Source, len(message.Subject)+len(message.Header)+len(message.Payload), s.machine.now)
	}
	s.touch()
}

// maxMirrorPosition returns the highest sequence of its origin that a mirror can store.
func (s *Stream) maxMirrorPosition() uint64 { return validate.MaxSequence - s.Course().Offset }

// takeForMirror stores a message with its origin's time, and its origin's sequence plus the offset. It caps a time
// in the future, because all later messages would inherit that time, and would expire and leave the duplicate window
// that much later. A mirror makes no other checks.
func (s *Stream) takeForMirror(o *command.OriginCommand, message *Message, h *pubheader.Headers, p *command.Precondition, r *msgindex.Record, result *Result) {
	if len(h.Rollup) > 0 && (s.copying() || s.admission.CheckRollup(message, h, &command.NoPrecondition, nil) != nil) {
		h.Rollup = nil
	}
	s.messages.SkipTo(s.Course().Offset + o.Seq - 1)
	s.Course().Stored()
	r.Timestamp = min(max(s.messages.Timestamp(o.Timestamp), command.MinOriginStamp)-int64(r.Slot), r.Timestamp)
	result.Seq = s.accept(message, h, p, r)
	if s.migration.Open {
		s.migration.Copied = result.Seq
		if len(h.Source) > 0 {
			s.sources.LearnAnyForm(string(h.Source), result.Seq)
		}
		return
	}
	if len(h.Source) > 0 {
		s.sources.Learn(string(h.Source), result.Seq)
	}
	// A backup has this stream's date of the message, which may be earlier than the origin's.
	restored := s.intake && s.machine.TracksReceivers()
	if s.machine.TracksIdentities() && s.config.Mirror != nil && !restored {
		s.identities.Mirrored.Seq, s.identities.Mirrored.Stamp = o.Seq, o.Timestamp
	}
	if o.Pending < mirrorReadyBelow && !s.mirrorReady && !s.intake {
		s.mirrorReady = true
		s.machine.event(Event{Kind: EventMirrorReady, Stream: s})
	}
}

// skipMirror applies a skip command.
func (s *Stream) skipMirror(seq uint64, result *Result) *server.ApiError {
	if s.config.Mirror == nil || seq > s.maxMirrorPosition() {
		return server.NewJSStreamSequenceNotMatchError()
	}
	if s.messages.SkipTo(s.Course().Offset + seq) {
		s.touch()
	}
	result.Seq = s.messages.LastSeq()
	return nil
}

// MirrorReady reports whether the stream is a mirror that has come close enough to its origin's end
// to serve direct reads for it.
func (s *Stream) MirrorReady() bool { return s.config.Mirror != nil && s.mirrorReady }

// Taken returns the origin's sequence of the last message that was copied from the source with that
// SourceName, and the origin's identity.
func (s *Stream) Taken(source string) (seq uint64, identity string) {
	return s.sources.Position(source)
}

// LastCopied returns the origin's sequence of the last message that was copied from the source with that
// SourceName, or by a mirror for "". It also returns the message's date there in nanoseconds since 1970, or 0
// if that is unknown.
func (s *Stream) LastCopied(source string) (seq uint64, date int64) {
	if source == "" {
		return s.identities.Mirrored.Seq, s.identities.Mirrored.Stamp
	}
	return s.sources.LastCopied(source)
}

// MayHoldCopies reports whether the stream may have messages that another stream has stored before.
func (s *Stream) MayHoldCopies() bool {
	return s.config.Mirror != nil || s.identities.Mirrored.Seq > 0 || !s.sources.IsEmpty() || s.migration.Begun
}

// CopiedAhead returns the origin's sequence up to which removed sources have copied some subjects of the source with
// that SourceName. It returns 0 if none of them is ahead of that source.
func (s *Stream) CopiedAhead(source string) uint64 { return s.sources.CopiedAhead(source) }

// CopiedToday returns the bytes of the subjects, headers and payloads that were copied from the source with that
// SourceName on the day of the timestamp now. It also returns the timestamp at which that day of the log's clock
// ends. Below level 6 nothing is counted.
func (s *Stream) CopiedToday(source string, now int64) (bytes uint64, end int64) {
	return s.sources.BytesToday(source, now)
}

// NotBefore returns the time from which a source's messages are wanted, as long as none was copied.
// The zero time means that all are wanted. Every leader therefore begins with the same message.
func (s *Stream) NotBefore(source string) time.Time {
	return s.sources.NotBefore(source, s.messages.Time)
}
