package consume

import (
	"maps"
	"slices"

	"holdfast/node/machine"
)

// updatePause follows the pause in the consumer's configuration.
func (c *consumer) updatePause(now int64) {
	c.pausedUntil = 0
	if left := c.machine.PausedUntil() - c.set.Machine.Date(now); left > 0 {
		c.pausedUntil = now + min(left, machine.MaxStamp-now)
		c.wakeAt(c.pausedUntil)
	}
}

// DateCorrected follows a correction of the date, which moves the end of every pause.
func (cs *Set) DateCorrected(now int64) {
	for _, incarnation := range slices.Sorted(maps.Keys(cs.byIncarnation)) {
		c := cs.byIncarnation[incarnation]
		wasPaused := c.pausedUntil != 0
		if c.updatePause(now); wasPaused && c.pausedUntil == 0 {
			cs.advisor.Pause(c.machine)
			c.schedule()
		}
	}
}

// runPauseDue ends a pause that has expired.
func (c *consumer) runPauseDue(now int64) {
	switch {
	case c.pausedUntil == 0:
	case c.pausedUntil > now:
		c.wakeAt(c.pausedUntil)
	default:
		c.pausedUntil = 0
		c.set.advisor.Pause(c.machine)
	}
}
