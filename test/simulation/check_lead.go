package simulation

import "slices"

// leadSettles runs a cluster with members that avoid leading on, after everything is live again. The lead
// has to reach a member that does not avoid it, if there is one, and then has to stay.
func (c *checks) leadSettles() {
	w := c.world
	avoids := func(h *host) bool { return h.process != nil && h.process.avoidsLeading() }
	if !slices.ContainsFunc(w.hosts, avoids) {
		return
	}
	before := len(c.leaders)
	willing := slices.ContainsFunc(w.hosts, func(h *host) bool { return !avoids(h) })
	// A stall counts against a member for 30 s, and a member hands over at most once in 10 s.
	if willing && !w.runUntil(w.now+45*second, func() bool { p := w.leader(); return p != nil && !avoids(p.host) }) {
		w.fail("a member that avoids leading keeps the lead\n%s", w.standing())
	}
	w.runUntil(w.now+12*second, nil)
	if changes := len(c.leaders) - before; changes > 2 { // one of them may be a client's last step-down
		w.fail("the leader has changed %d times without a fault\n%s", changes, w.standing())
	}
}
