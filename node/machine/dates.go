package machine

// Date returns the date of a timestamp of the log. The two differ once the wall clocks were set. All
// times that clients see or name are dates, also the Stamp of a message, and the due time of a schedule.
func (m *Machine) Date(timestamp int64) int64 { return m.calendar.Date(0, timestamp) }

// DateCorrection returns the arguments of the last Batch.CorrectDate that was applied, or zeros.
func (m *Machine) DateCorrection() (from, offset int64) { return m.calendar.Latest() }
