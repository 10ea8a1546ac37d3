package logclock

import (
	"time"

	"holdfast/node/member/internal/tick"
)

const (
	// warnOffset is the largest distance from the median that is not logged. The leader checks
	// when it begins to serve, and then every warnTicks.
	warnOffset = 10 * time.Second
	warnTicks  = 3600 * tick.PerSecond
	// hopelessOffset is so far ahead that slewing it away would take more than a year.
	hopelessOffset = 20 * 24 * time.Hour
)

// logOffset logs that the clock is far from the median of the members' wall clocks, if it is.
func (c *Clock) logOffset(sessionTicks uint64) {
	switch ahead, log := time.Duration(-c.gap), time.Unix(0, c.Now()).UTC(); {
	case ahead > hopelessOffset && sessionTicks >= warnTicks: // in the first hour, the machines may still learn the date
		c.logger.Error("log clock is ahead of the median of the members' clocks, and will stay ahead for more than a year: check the system clocks; "+
			"if they are correct, export the messages (holdfast inspect --export) and import them into a new cluster (holdfast import)",
			"ahead", ahead, "log", log)
	case ahead.Abs() > warnOffset:
		c.logger.Warn("log clock differs from the median of the members' clocks, and is slewing toward it by 5% of elapsed time: check the system clocks",
			"ahead", ahead, "log", log)
	}
}
