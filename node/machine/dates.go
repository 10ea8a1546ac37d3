package machine

import (
	"holdfast/internal/feature"
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// Date returns the date of a timestamp of the log. The two differ once the wall clocks were set. All
// times that clients see or name are dates, also the Stamp of a message, and the due time of a schedule.
func (m *Machine) Date(timestamp int64) int64 { return m.calendar.Date(0, timestamp) }

// DateCorrection returns the arguments of the last Batch.CorrectDate that was applied, or zeros.
func (m *Machine) DateCorrection() (from, offset int64) { return m.calendar.Latest() }

// PeakDateOffset returns the most that the wall clocks are known to have been ahead of the log's time, in
// nanoseconds. It is never negative.
func (m *Machine) PeakDateOffset() int64 { return m.calendar.Peak() }

// NotesOffsets reports whether the cluster's level allows Batch.NoteOffset.
func (m *Machine) NotesOffsets() bool { return m.Level() >= feature.NotedOffsets }

// dateCommand applies a command about dates. It returns false for another command, and below their level.
func (m *Machine) dateCommand(body *protocol.Reader, op command.Opcode, result *Result) bool {
	switch {
	case m.Level() < feature.DateCorrections:
		return false
	case op == command.OpCorrectDate:
		m.calendar.Correct(m.index, m.now, body)
		m.out.DateCorrected = true
	case op == command.OpReschedule:
		if s, seq, due := m.namedStream(body, result), body.Uvarint(), body.Uvarint(); s != nil && !body.Failed() && s.schedules.Advance(seq, due) {
			s.touch()
		}
	case op == command.OpNoteOffset && m.NotesOffsets():
		m.calendar.Note(body)
	default:
		return false
	}
	return true
}
