package logclock

import (
	"time"

	"holdfast/node/member/internal/tick"
)

// warnTicks is the pause between two warnings about the clocks.
const warnTicks = 3600 * tick.PerSecond

// logOffset logs that the date is far from the median of the members' wall clocks, if it is and the
// cluster's level allows no correction.
func (c *Clock) logOffset() {
	_, offset := c.calendar.Correction()
	target, trusted := c.median()
	if ahead := time.Duration(c.Now() + offset - target); trusted && ahead.Abs() > time.Duration(maxSlewed) && (target < firstDate || !c.calendar.Correctable()) {
		remedy := "check the system clocks"
		if !c.calendar.Correctable() {
			remedy += "; if they are right, the log clock gains only 5% of elapsed time on them until you run `holdfast upgrade --finalize`"
		}
		c.logger.Warn("log clock differs from the median of the members' clocks: "+remedy, "ahead", ahead, "log", time.Unix(0, c.Now()+offset).UTC())
	}
}
