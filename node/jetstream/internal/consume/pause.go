package consume

// updatePause follows the pause in the consumer's configuration.
func (c *consumer) updatePause(now int64) {
	c.pausedUntil = 0
	if until := c.machine.PausedUntil(); until > now {
		c.pausedUntil = until
		c.wakeAt(until)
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
