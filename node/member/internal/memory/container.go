package memory

import "fmt"

// Container decides whether the limit that only /proc/meminfo shows sets a member's budget. Release 1.0 did not see that
// limit, so a site may have outgrown its budget, and the upgrade must not stop that site.
//
// Until the upgrade is finalized, the budget of the host counts. Afterwards the container's does, unless it is below any member's
// use at the finalization, because the smallest budget counts for all. The present use decides nothing, because devices count only once they have connected.
type Container struct {
	// Outgrown is the use at the finalization in bytes, if it exceeded the container's budget. The owner keeps it across restarts.
	Outgrown int64

	heard int64 // see Share

	// As of the last call of Choose.
	budget, used int64
	isUpgrading  bool
	keepsHost    bool
}

// Finalizes reports whether the upgrade has ended since the last call of Choose.
func (c *Container) Finalizes(isUpgrading bool) bool { return c.isUpgrading && !isUpgrading }

// MayLowerBudget reports whether a finalization may do that. It is true before the first call of Choose.
func (c *Container) MayLowerBudget() bool { return c.keepsHost || !c.isUpgrading }

// Share takes the largest result of Share at the other members, and returns this member's. So a wiped member learns it too.
func (c *Container) Share(heard int64) (own int64) {
	c.heard = heard
	if c.isUpgrading {
		return c.used >> 20 << 20 // whole MiB change seldom
	}
	return c.Outgrown
}

// Choose returns the RAM that sets the budget, given the bytes of the state and of the store.
func (c *Container) Choose(ram RAM, state, store int64, isUpgrading bool) RAM {
	// The use before the finalization counts, because a new member gets a whole state together with its level.
	if c.Finalizes(isUpgrading) && c.hasExceeded() {
		c.Outgrown = c.largestUse()
	}
	c.budget, c.used, c.isUpgrading = ram.budget(), state, isUpgrading
	if ram.HoldsStore {
		c.used += store
	}
	isContainer := ram.HostLimit > ram.Limit
	if isContainer && !isUpgrading && c.heard > c.budget {
		c.Outgrown = max(c.Outgrown, c.heard)
	}
	c.keepsHost = isContainer && (isUpgrading || c.Outgrown > c.budget)
	if c.keepsHost {
		ram.Limit = ram.HostLimit
	}
	return ram
}

func (c *Container) largestUse() int64 { return max(c.used, c.Outgrown, c.heard) }

func (c *Container) hasExceeded() bool { return c.keepsHost && c.largestUse() > c.budget }

// Warning describes a container that is too small for its member, and the remedy. It returns "" if there is none.
func (c *Container) Warning() string {
	if !c.hasExceeded() {
		return ""
	}
	wanted := c.largestUse() / 4 * 5 // a full budget would refuse growth at once
	text := fmt.Sprintf("the streams, consumers and clients have outgrown the memory budget of this container, which is %d MiB, so the budget of its host "+
		"counts, and the node may be killed for lack of memory; give the container at least %d MiB of memory",
		c.budget>>20, limitFor(wanted)>>20+1)
	if !c.isUpgrading {
		text += fmt.Sprintf("; that was at the upgrade, so if every member now uses well below %d MiB with all devices connected, "+
			"set MemoryMax= as `holdfast check` prints it instead", c.budget>>20)
	}
	return text
}
