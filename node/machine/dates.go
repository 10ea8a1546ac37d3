package machine

import (
	"holdfast/node/machine/internal/command"
	"holdfast/protocol"
)

// Date returns the date of a timestamp of the log. The two differ once the wall clocks were set. All
// times that clients see or name are dates, also the Stamp of a message, and the due time of a schedule.
func (m *Machine) Date(timestamp int64) int64 { return m.calendar.Date(0, timestamp) }

// DateCorrection returns the arguments of the last Batch.CorrectDate that was applied, or zeros.
func (m *Machine) DateCorrection() (from, offset int64) { return m.calendar.Latest() }

// correctDate applies a correction. It returns false for another command, and below its level.
func (m *Machine) correctDate(body *protocol.Reader, op command.Opcode) bool {
	if op != command.OpCorrectDate || m.Level() == protocol.BaseLevel {
		return false
	}
	m.calendar.Correct(m.index, m.now, body)
	m.out.DateCorrected = true
	return true
}
