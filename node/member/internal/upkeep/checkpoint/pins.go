package checkpoint

import (
	"slices"

	"holdfast/node/member/internal/tick"
)

// dropWaitTicks is how long a snapshot transfer waits for dead entries to be dropped. They need
// not be sent, but the receiver must not run into its timeout. A member that receives dead entries
// drops them with its own next checkpoint, as it does after a restart.
const dropWaitTicks = 2 * tick.PerSecond

// waiter is a snapshot transfer that was requested and has not begun.
type waiter struct {
	to    string
	since uint64 // tick
	start func()
}

// Pin keeps new checkpoints from beginning, for a snapshot transfer to a member. The first pin
// asks for one fresh checkpoint. Pin calls start, now or later, when no checkpoint is in progress.
// Every call of start must be followed by one call of Unpin.
func (c *Checkpointer) Pin(to string, start func()) {
	if c.pins++; c.pins == 1 {
		// An idle member makes no other checkpoint, and a snapshot with its dead log may never fit into a small archive.
		hasDeadLog := c.cfg.Machine.Surplus() >= shortBytes && c.horizonMayMove()
		c.wantFresh = !c.busy() && (c.index != c.cfg.Machine.Applied() || hasDeadLog)
	}
	c.waiting = append(c.waiting, waiter{to: to, since: c.cfg.Ticks.Now(), start: start})
	c.startWaiters()
}

// Unpin releases the pin of a transfer that has started.
func (c *Checkpointer) Unpin() { c.pins-- }

// CancelWaiting releases the pins of the transfers to a member that have not started.
func (c *Checkpointer) CancelWaiting(to string) {
	before := len(c.waiting)
	c.waiting = slices.DeleteFunc(c.waiting, func(w waiter) bool { return w.to == to })
	c.pins -= before - len(c.waiting)
}

// Pinned reports whether a snapshot transfer runs or waits.
func (c *Checkpointer) Pinned() bool { return c.pins > 0 }

// startWaiters starts the waiting transfers, unless they still have a reason to wait.
func (c *Checkpointer) startWaiters() {
	if len(c.waiting) == 0 || c.wantFresh || c.busy() || c.dropID != 0 || c.mayDrop() && c.cfg.Ticks.Since(c.waiting[0].since) < dropWaitTicks {
		return
	}
	waiting := c.waiting
	c.waiting = nil
	for _, w := range waiting {
		w.start()
	}
}
