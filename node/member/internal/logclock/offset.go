package logclock

import (
	"time"

	"holdfast/node/member/internal/tick"
)

// warnTicks is the pause between two warnings about the clocks.
const warnTicks = 3600 * tick.PerSecond

// logOffset warns if the date is far from the median of the members' wall clocks, and no correction
// will follow: the cluster's level allows none, or the wall clocks were never set.
func (c *Clock) logOffset() {
	offset := c.calendar.Offset()
	target, trusted := c.median()
	if ahead := time.Duration(c.Now() + offset - target); trusted && ahead.Abs() > time.Duration(maxSlewed) && (target < firstDate || !c.calendar.Correctable()) {
		remedy := "check the system clocks"
		if !c.calendar.Correctable() {
			remedy += "; if they are right, the log clock gains only 5% of elapsed time on them until you run `holdfast upgrade --finalize`"
		}
		c.logger.Warn("log clock differs from the median of the members' clocks: "+remedy, "ahead", ahead, "log", time.Unix(0, c.Now()+offset).UTC())
	}
}
