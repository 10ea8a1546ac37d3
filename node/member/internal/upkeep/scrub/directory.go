package scrub

import "holdfast/node/member/internal/tick"

// Checker notices that somebody has removed files of the store's directory while the node runs. It
// restores the small files "lock" and "current" itself. A missing store file fails the session, which a
// commit would also do.
type Checker struct {
	cfg     Config
	busy    bool
	failure string // the last error, so that it is logged only once
}

// NewChecker returns a Checker.
func NewChecker(cfg Config) *Checker { return &Checker{cfg: cfg} }

// Tick checks the files once a second. It checks the small files separately, because a removal of
// the directory may still be running while the store's file is restored.
func (c *Checker) Tick() {
	if !c.cfg.Ticks.Every(tick.PerSecond) {
		return
	}
	if err := c.cfg.Store.Attached(); err != nil {
		c.cfg.Host.StoreFailed(err)
		return
	}
	if c.busy || c.cfg.Dir.Attached() {
		return
	}
	c.busy = true
	var err error
	c.cfg.Host.Background(func() { err = c.cfg.Dir.Mend() }, func() { c.restored(err) })
}

func (c *Checker) restored(err error) {
	c.busy = false
	switch {
	case err == nil:
		c.failure = ""
		c.cfg.Logger.Warn("the files lock and current in the store directory were removed or replaced while the node was running; recreated them", "file", c.cfg.Store.Path())
	case err.Error() != c.failure:
		c.failure = err.Error()
		c.cfg.Logger.Error("the files lock and current in the store directory were removed or replaced while the node was running, and cannot be recreated yet; without them the next start does not trust the store",
			"file", c.cfg.Store.Path(), "error", err)
	}
}
