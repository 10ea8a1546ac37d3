package memory

import "fmt"

// Container decides whether the limit that only /proc/meminfo shows sets a member's budget. Release 1.0 did not see that
// limit, so a site may have outgrown its budget. Such a site keeps the budget of the host, or the upgrade would stop it.
type Container struct {
	budget     int64 // that follows from the container's limit
	isOutgrown bool
}

// Choose returns the RAM that sets the budget, given the bytes of the state and of the store.
//
// Until the upgrade is finalized, the container's budget gives way before it refuses anything, because returning devices
// count only once they have connected. Afterwards, it gives way only to a state that it cannot have admitted.
// So a node that has filled it stays within it.
func (c *Container) Choose(ram RAM, state, store int64, isUpgrading bool) RAM {
	c.budget = ram.budget()
	used, reserve := state, c.budget/reserveShare
	if ram.HoldsStore {
		used += store
	}
	most := c.budget + 3*reserve // a credit is at most two reserves
	if isUpgrading || c.isOutgrown {
		most = c.budget - reserve
	}
	c.isOutgrown = ram.HostLimit > ram.Limit && used > most
	if c.isOutgrown {
		ram.Limit = ram.HostLimit
	}
	return ram
}

// Warning describes a budget that has given way, and the remedy. It returns "" if there is none.
func (c *Container) Warning() string {
	if !c.isOutgrown {
		return ""
	}
	return fmt.Sprintf("the streams, consumers and clients have outgrown the memory budget of this container, which is %d MiB, so the budget of its host "+
		"counts, and the node may be killed for lack of memory; give the container more memory, or shrink the largest holder that `holdfast status` names",
		c.budget>>20)
}
