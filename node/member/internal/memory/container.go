package memory

import "fmt"

// Container decides whether the limit that only /proc/meminfo shows sets a member's budget. Release 1.0 did not see that
// limit, so a site may have outgrown its budget, and the upgrade must not stop that site.
//
// Until the upgrade is finalized, the budget of the host counts. Afterwards the container's does, unless it is below the member's
// use at the finalization. The present use decides nothing, because devices count only once they have connected.
type Container struct {
	// Outgrown is the use at the finalization in bytes, if it exceeded the container's budget. The owner keeps it across restarts.
	Outgrown int64

	// As of the last call of Choose.
	budget, used int64
	isUpgrading  bool
	keepsHost    bool
}

// Finalizes reports whether the upgrade has ended since the last call of Choose.
func (c *Container) Finalizes(isUpgrading bool) bool { return c.isUpgrading && !isUpgrading }

// Choose returns the RAM that sets the budget, given the bytes of the state and of the store.
func (c *Container) Choose(ram RAM, state, store int64, isUpgrading bool) RAM {
	// The use before the finalization counts, because a new member gets a whole state together with its level.
	if c.Finalizes(isUpgrading) && c.hasExceeded() {
		c.Outgrown = max(c.Outgrown, c.used)
	}
	c.budget, c.used, c.isUpgrading = ram.budget(), state, isUpgrading
	if ram.HoldsStore {
		c.used += store
	}
	c.keepsHost = ram.HostLimit > ram.Limit && (isUpgrading || c.Outgrown > c.budget)
	if c.keepsHost {
		ram.Limit = ram.HostLimit
	}
	return ram
}

func (c *Container) hasExceeded() bool { return c.keepsHost && max(c.used, c.Outgrown) > c.budget }

// Warning describes a container that is too small for its member, and the remedy. It returns "" if there is none.
func (c *Container) Warning() string {
	if !c.hasExceeded() {
		return ""
	}
	wanted := max(c.used, c.Outgrown) / 4 * 5 // a full budget would refuse growth at once
	return fmt.Sprintf("the streams, consumers and clients have outgrown the memory budget of this container, which is %d MiB, so the budget of its host "+
		"counts, and the node may be killed for lack of memory; give the container at least %d MiB of memory",
		c.budget>>20, limitFor(wanted)>>20+1)
}
