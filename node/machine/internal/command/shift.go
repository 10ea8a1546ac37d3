package command

import (
	"encoding/binary"

	"holdfast/protocol"
)

// The opcodes with which a mirror goes on after a restore, each with the fields of its body.
const (
	OpShiftMirror Opcode = 137 // incarnation of the mirror, Shift
	OpPassOver    Opcode = 138 // incarnation of the mirror, previous position, sequence, date
	OpHoldFeed    Opcode = 139 // incarnation of the mirror, HoldKind, floor
)

// MaxLeftHistories bounds Shift.Left.
const MaxLeftHistories = 16

// History says how far a mirror has copied its origin under one identity. All sequences are the origin's.
type History struct {
	Identity string
	Position uint64 // the mirror wants no message up to here
	// LastSeq and LastDate name the last copied message. The date is in nanoseconds since 1970, or 0 if it is unknown.
	LastSeq  uint64
	LastDate int64
	// Shared is a sequence up to which this history has the same messages as the one that the mirror follows.
	Shared uint64
}

// Doubt covers the origin's messages up to a sequence and up to a date, which a mirror may have copied under another identity.
type Doubt struct {
	Seq  uint64
	Date int64 // in nanoseconds since 1970
}

// Shift lets a mirror follow another history of its origin.
type Shift struct {
	Previous uint64  // the mirror's position before the shift
	To       History // its Position must not exceed the mirror's last sequence
	// Parts says that the mirror's messages are not simply those of the new history up to its position.
	Parts bool
	Left  []History // newest first
	Doubt Doubt
	// Floor is the last message of the new history that has ever reached the site, or 0 if the origin cannot tell.
	Floor uint64
}

func (h *History) append(dst []byte) []byte {
	return fields(dst).texts(h.Identity).number(h.Position).number(h.LastSeq).number(uint64(h.LastDate)).number(h.Shared)
}

func readHistory(r *protocol.Reader) History {
	return History{Identity: ReadText(r), Position: r.Uvarint(), LastSeq: r.Uvarint(), LastDate: int64(r.Uvarint()), Shared: r.Uvarint()}
}

// AppendHistories encodes at most MaxLeftHistories histories.
func AppendHistories(dst []byte, all []History) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(all)))
	for i := range all {
		dst = all[i].append(dst)
	}
	return dst
}

// ReadHistories decodes the result of AppendHistories.
func ReadHistories(r *protocol.Reader) (all []History) {
	count := r.Uvarint()
	if count > MaxLeftHistories {
		r.Fail()
	}
	for ; count > 0 && !r.Failed(); count-- {
		all = append(all, readHistory(r))
	}
	return all
}

// Append encodes the doubt.
func (d Doubt) Append(dst []byte) []byte { return fields(dst).number(d.Seq).number(uint64(d.Date)) }

// ReadDoubt decodes the result of Append.
func ReadDoubt(r *protocol.Reader) Doubt { return Doubt{Seq: r.Uvarint(), Date: int64(r.Uvarint())} }

// ShiftMirror lets a mirror store the messages behind the new position after its own last one. It is refused if the
// mirror has moved meanwhile.
func (b *Batch) ShiftMirror(mirror Incarnation, s *Shift) int {
	body := s.To.append(fields(mirror.append(nil)).number(s.Previous))
	body = AppendHistories(AppendFlag(body, s.Parts), s.Left)
	return b.add(OpShiftMirror, fields(s.Doubt.Append(body)).number(s.Floor))
}

// ReadShift decodes the part of an OpShiftMirror that follows the incarnation.
func ReadShift(r *protocol.Reader) Shift {
	return Shift{
		Previous: r.Uvarint(), To: readHistory(r), Parts: r.Byte() == 1, Left: ReadHistories(r), Doubt: ReadDoubt(r), Floor: r.Uvarint(),
	}
}

// PassOver moves a mirror past a message of its origin without storing it, and counts that. It uses the fields
// Previous, Seq and Stamp, and is refused like StoreFrom.
func (b *Batch) PassOver(mirror Incarnation, o *Origin) int {
	return b.add(OpPassOver, fields(mirror.append(nil)).number(o.Previous).number(o.Seq).number(uint64(o.Stamp)))
}

// HoldKind says which messages a mirror must not give to MQTT clients, because they may be old commands.
type HoldKind uint8

// The kinds of a hold. Checkpoints store their numbers.
const (
	NoHold HoldKind = iota
	// HoldIfStopped is for a mirror that may have stopped below feature.RestoredMirrors. It holds nothing, and becomes
	// HoldByTime at a shift that parts from the mirror's history.
	HoldIfStopped
	// HoldUnread follows a restore of this cluster, until the leader has asked the origin how far the mirror had come.
	HoldUnread
	// HoldByFloor holds the messages up to a sequence of the origin. Each shift replaces that with Shift.Floor.
	HoldByFloor
	// HoldByTime holds the messages that the origin had when the hold began. It stands in for an unknown floor.
	HoldByTime
)

// HoldFeed changes the kind of a mirror's hold, if it has one. The first such command sets the time at which the hold began.
func (b *Batch) HoldFeed(mirror Incarnation, kind HoldKind, floor uint64) int {
	return b.add(OpHoldFeed, fields(mirror.append(nil)).number(uint64(kind)).number(floor))
}

// ReadHoldKind decodes a kind.
func ReadHoldKind(r *protocol.Reader) HoldKind {
	kind := r.Uvarint()
	if kind > uint64(HoldByTime) {
		r.Fail()
	}
	return HoldKind(kind)
}
