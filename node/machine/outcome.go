package machine

import (
	"github.com/nats-io/nats-server/v2/server"

	"holdfast/internal/feature"
	"holdfast/internal/losscause"
	"holdfast/node/machine/internal/command"
	"holdfast/node/machine/internal/consumerloss"
	"holdfast/node/machine/internal/ledger"
	"holdfast/protocol"
)

// The ledger asks one question about a message that a stream has not taken: was anybody told? A publisher that gets the
// error can act, so its refusal shows only while it lasts. A message that Holdfast passes on by itself has no such
// publisher. It arrives, waits, or is counted. Every path ends in Stream.conclude, which alone decides that.

// Sender says who has sent a message to a stream; see Batch.SentBy.
type Sender = command.Sender

// The senders that Batch.SentBy takes.
const (
	SenderUnheard     = command.SenderUnheard     // a client that gets no response
	SenderOutbox      = command.SenderOutbox      // a push delivery or an advisory
	SenderRepublisher = command.SenderRepublisher // a republished message
)

// KnowsSenders reports whether the cluster's level allows Batch.SentBy, Batch.NoteWaitingWorker and Refusals.Headers.
func (m *Machine) KnowsSenders() bool { return m.Level() >= feature.Outcomes }

// outcome describes messages that have not arrived. Either the stream has refused so many, or it has given up its own
// message seq, which it was to pass on.
type outcome struct {
	sender  Sender
	cause   losscause.Cause
	refused uint64
	seq     uint64
}

// conclude lets the messages of an outcome wait, or notes that their publisher was told, or counts them.
func (s *Stream) conclude(o outcome) {
	m := s.machine
	switch {
	case o.refused == 0 && o.seq == 0:
	case o.sender == command.SenderRetrying: // the message waits, and its sender warns of that
	case !m.KnowsSenders(): // level 7 counts the refusals of all publishers, and nothing about schedules
		if o.refused > 0 && o.sender != command.SenderSchedule && s.keepsLedger() {
			s.countRefused(o)
		}
	case o.sender == command.SenderClient:
		if s.pushback == nil {
			s.pushback = &ledger.Pushback{}
		}
		s.pushback.Add(m.now, o.cause, o.refused)
	case o.refused > 0:
		s.countRefused(o)
	case o.sender == command.SenderSchedule && (s.intake || !s.copying()): // a schedule never fires in its backup
		s.editLedger().Schedules.Add(s.ledgerMoment(), o.cause, consumerloss.Messages{Range: consumerloss.One(o.seq)})
	case s.copying(): // the backup or the source of the migration still has the message
	default:
		s.editLedger().Unclaimed.Add(s.ledgerMoment(), o.cause, consumerloss.Messages{Range: consumerloss.One(o.seq)})
	}
}

func (s *Stream) countRefused(o outcome) {
	after := consumerloss.Range{First: s.LastSeq(), Last: s.LastSeq(), Count: o.refused}
	s.editLedger().Refused.Add(s.ledgerMoment(), o.cause, consumerloss.Messages{Range: after})
}

// concludeRefusal concludes a publish that has failed. A client has asked for the failure of its own condition. Nobody
// has asked for that in a message that Holdfast passes on.
func (s *Stream) concludeRefusal(sender Sender, err *server.ApiError) {
	cause, isRefusal := s.admission.CauseOf(err)
	if !isRefusal {
		if sender == command.SenderClient || sender == SenderUnheard {
			return
		}
		cause = losscause.Condition
	}
	s.conclude(outcome{sender: sender, cause: cause, refused: 1})
}

// declaredSenders is the rest of an OpSentBy.
type declaredSenders struct {
	sender Sender
	left   uint32 // publishes
}

func readSenders(body *protocol.Reader) declaredSenders {
	d := declaredSenders{sender: Sender(body.Byte()), left: body.Uint32()}
	if body.Failed() || d.sender > SenderRepublisher {
		body.Fail()
		return declaredSenders{}
	}
	return d
}

// takeSender returns the sender of the publish that is being applied. Each publish must call it once.
func (m *Machine) takeSender() Sender {
	if m.senders.left > 0 {
		m.senders.left--
		return m.senders.sender
	}
	return command.SenderClient
}

// senderOf corrects a declared sender by the precondition of its publish.
func senderOf(declared Sender, p *command.Precondition) Sender {
	switch p.Kind {
	case command.PrefaceFire:
		return command.SenderSchedule
	case command.PrefaceMarker, command.PrefaceDeadLetter:
		return command.SenderRetrying
	}
	return declared
}

// countRefusals applies an OpCountRefusals.
func (m *Machine) countRefusals(body *protocol.Reader, result *Result) {
	s := m.namedStream(body, result)
	causes := [...]losscause.Cause{losscause.NoSpace, losscause.NoMemory, losscause.Overload, losscause.Rights, losscause.Headers}
	counts := [len(causes)]uint64{body.Uvarint(), body.Uvarint(), body.Uvarint(), body.Uvarint()}
	if m.KnowsSenders() && len(body.Rest) > 0 {
		counts[len(counts)-1] = body.Uvarint()
	}
	if s == nil || body.Failed() {
		return
	}
	for i, cause := range causes {
		s.conclude(outcome{sender: SenderUnheard, cause: cause, refused: counts[i]})
	}
}
