package sources

import (
	"encoding/binary"

	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// Course is what a mirror remembers of the restores of its origin and of its own cluster. The zero value belongs to a
// mirror that has the sequences of its origin, and holds nothing back.
type Course struct {
	// Offset is the mirror's sequence of a new message less the origin's.
	Offset uint64
	// Kept is the mirror's sequence up to which it has copied other histories of the origin.
	Kept uint64
	// HasContinued says that the last shift has kept the mirror's messages as those of the new history.
	HasContinued bool
	// Left has the histories that the mirror has followed before, newest first.
	Left []command.History
	// Doubt is zero once the mirror has stored a message of the present history, because all later ones are new too.
	Doubt command.Doubt

	// PassedOver counts the messages of Batch.PassOver. PassedOverAt is the log's time of the last one.
	PassedOver   uint64
	PassedOverAt int64

	Hold Hold
}

// Hold keeps old commands from MQTT clients. It outlasts them, because any later history of the origin may have more.
type Hold struct {
	Kind  command.HoldKind
	Since int64  // the log's time at which it began, or 0 until a leader has seen it
	Floor uint64 // for HoldByFloor
}

// Stored follows a message that the mirror has stored.
func (c *Course) Stored() {
	c.Doubt = command.Doubt{}
	if c.Hold.Kind == command.HoldIfStopped { // the mirror has not stopped
		c.Hold = Hold{}
	}
}

// Shift applies a shift to a mirror with that last sequence.
func (c *Course) Shift(shift *command.Shift, last uint64) {
	c.Offset, c.Left, c.Doubt = last-shift.To.Position, shift.Left, shift.Doubt
	c.HasContinued = !shift.Parts
	if shift.Parts {
		c.Kept = last
	}
	switch isHolding := c.Hold.Kind == command.HoldByFloor || c.Hold.Kind == command.HoldByTime; {
	case isHolding && shift.Floor > 0:
		c.Hold.Kind, c.Hold.Floor = command.HoldByFloor, shift.Floor
	case isHolding, c.Hold.Kind == command.HoldIfStopped && shift.Parts:
		c.Hold.Kind, c.Hold.Floor = command.HoldByTime, 0
	}
}

func (c *Course) isZero() bool {
	return c.Offset == 0 && c.Kept == 0 && !c.HasContinued && len(c.Left) == 0 && c.Doubt == command.Doubt{} && c.PassedOver == 0 && c.Hold == Hold{}
}

func (c *Course) append(dst []byte) []byte {
	for _, n := range [...]uint64{c.Offset, c.Kept, c.PassedOver, uint64(c.PassedOverAt), uint64(c.Hold.Kind), uint64(c.Hold.Since), c.Hold.Floor} {
		dst = binary.AppendUvarint(dst, n)
	}
	return command.AppendFlag(c.Doubt.Append(command.AppendHistories(dst, c.Left)), c.HasContinued)
}

func readCourse(r *protocol.Reader) Course {
	return Course{
		Offset: r.Uvarint(), Kept: r.Uvarint(), PassedOver: r.Uvarint(), PassedOverAt: int64(r.Uvarint()),
		Hold: Hold{Kind: command.ReadHoldKind(r), Since: int64(r.Uvarint()), Floor: r.Uvarint()},
		Left: command.ReadHistories(r), Doubt: command.ReadDoubt(r), HasContinued: r.Byte() == 1,
	}
}
