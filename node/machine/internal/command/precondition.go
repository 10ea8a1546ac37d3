package command

import (
	"math"

	"holdfast/node/machine/internal/nanos"
	"holdfast/protocol"
)

// PrefaceKind is the kind of a precondition. A precondition has two numbers, A and B, and applies
// to the publish in the next slot.
type PrefaceKind uint8

const (
	// PrefaceCounter: the payload is the new value of a counter (ADR-49). The leader computed it
	// from a base message. A identifies that message, and B is a CounterBase. The precondition
	// holds while the base is the last message of the subject.
	PrefaceCounter PrefaceKind = 1
	// PrefaceBroken: the last message of the subject, which A and B identify, is not a valid
	// value of a counter.
	PrefaceBroken PrefaceKind = 2
	// PrefaceMarker: the publish is a delete marker that replaces message A (ADR-43). The
	// precondition holds while A is the only message of its subject.
	PrefaceMarker PrefaceKind = 3
	// PrefaceFire: the schedule in message A produced the publish (ADR-51). The precondition
	// holds while that schedule is due at timestamp B.
	PrefaceFire PrefaceKind = 4
	// PrefaceSchedule: the publish is a schedule that is first due at timestamp A. B is a
	// ScheduleFlaw.
	PrefaceSchedule PrefaceKind = 5
)

// CounterBase says how a precondition identifies the base message of a counter. A message that is
// still in flight has no sequence yet.
type CounterBase uint64

const (
	BaseSequence CounterBase = 0 // by its sequence, 0 for no message
	BaseSlot     CounterBase = 1 // by its slot in the same entry
	BaseStamp    CounterBase = 2 // by its timestamp, which is unique within an entry
)

// ScheduleFlaw says what is wrong with the pattern of a schedule. The proposer checks the pattern,
// not Apply, because the rules of time zones change.
type ScheduleFlaw uint64

const (
	ScheduleFine       ScheduleFlaw = 0
	ScheduleBadPattern ScheduleFlaw = 1
	ScheduleBadZone    ScheduleFlaw = 2
	// ScheduleNever: the NATS server accepts the pattern but schedules nothing for it.
	ScheduleNever ScheduleFlaw = 3
)

// Precondition is a decoded OpPrecondition. The zero value means that the publish has none.
type Precondition struct {
	Kind PrefaceKind
	A, B uint64
}

// NoPrecondition is the zero Precondition. It must not be modified.
var NoPrecondition Precondition

// FromLeader reports whether the leader generated the message, as opposed to a client.
func (p *Precondition) FromLeader() bool { return p.Kind == PrefaceMarker || p.Kind == PrefaceFire }

// Preface adds a precondition for the publish that the caller must add next. If the precondition
// does not hold when it is applied, the publish does nothing (Result.Unmet). The slot of the
// precondition has no result.
func (b *Batch) Preface(kind PrefaceKind, x, y uint64) int {
	return b.addFields(OpPrecondition, fields(append(b.body[:0], byte(kind))).number(x).number(y))
}

// ReadPrecondition decodes the body of an OpPrecondition.
func ReadPrecondition(body *protocol.Reader) Precondition {
	p := Precondition{Kind: PrefaceKind(body.Byte()), A: body.Uvarint(), B: body.Uvarint()}
	bad := p.A > math.MaxInt64
	switch p.Kind {
	case PrefaceCounter, PrefaceBroken:
		bad = bad || p.B > uint64(BaseStamp)
	case PrefaceSchedule:
		bad = p.A > nanos.Max || p.B > uint64(ScheduleNever)
	case PrefaceMarker, PrefaceFire:
	default:
		bad = true
	}
	if bad {
		body.Fail()
	}
	return p
}
