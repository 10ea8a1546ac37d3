package plan

import (
	"fmt"
	"slices"
)

// The settings with which a site serves now, but does not return by itself after a boot of all machines.

// lossesBySize returns a loss for each new bound that the store of a running node exceeds. A mounted RAM disk keeps its
// size then, and gets the smaller one at the next boot.
func (p *Plan) lossesBySize() (losses []string) {
	for _, c := range p.Changes {
		if c.Machine.Status == nil || c.Member.Leaving {
			continue
		}
		check := func(key string, oldMB, nextMB int) {
			if lowers(int64(oldMB), int64(nextMB)) && c.Machine.Status.StoreBytes > int64(nextMB)<<20 {
				losses = append(losses, fmt.Sprintf("%s: the store is larger than %s = %d, so the node may refuse publishes, or not get its data back after a boot; "+
					"choose more than the size in `holdfast status`, or first remove messages", c.Member.Name, key, nextMB))
			}
		}
		old, next := c.before(), c.Member.Config
		check("ram_disk_mb", old.RAMDiskMB, next.RAMDiskMB)
		check("store_limit_mb", old.StoreLimitMB, next.StoreLimitMB)
	}
	return losses
}

// lossesByWaiting returns a loss if the plan leaves no majority of stores on disks, and one of them waits for an operator.
func (p *Plan) lossesByWaiting() []string {
	var members, onDisk int
	var waits bool
	count := func(m *Member, inRAM bool) {
		if m.Leaving {
			return
		}
		members++
		if !inRAM {
			onDisk++
			waits = waits || !m.Config.ContinuesAlone
		}
	}
	for _, c := range p.Changes {
		count(c.Member, c.hasRAMStore() && !c.leavesRAM())
	}
	for _, a := range p.Absent {
		count(a.Member, a.Member.Config.RAMDiskMB > 0)
	}
	isNewSite := !slices.ContainsFunc(p.Changes, (*Change).configured)
	causes := func(c *Change) bool {
		old, next := c.before(), c.Member.Config
		stopsContinuing := old.ContinuesAlone && !next.ContinuesAlone
		addsMembers := c.configured() && len(next.Peers) > len(old.Peers)
		return isNewSite || addsMembers || stopsContinuing || c.entersRAM() || c.leavesRAM() || p.dropsLastingMember(c)
	}
	if !waits || 2*onDisk > members || !slices.ContainsFunc(p.Changes, causes) {
		return nil
	}
	return []string{"the stores on disks are not a majority, so after a boot of all machines the site waits until somebody runs `holdfast found`; " +
		`set when_majority_lost = "continue" in [cluster] to let it go on by itself`}
}
