package plan

import (
	"errors"
	"fmt"
	"slices"
)

// A machine that keeps one step of a change keeps all its files. So through the uplink, such a step never comes together
// with a change of the way to the site.

// changesStoreKey reports whether the store gets its first key, another one, or none. The old files cannot open it then.
func (c *Change) changesStoreKey() bool {
	old, file := c.Machine.Config, c.Member.Config.StoreKeyFile
	return c.configured() && old != nil && (old.StoreKeyFile != file || c.changes(file))
}

// lastingStep names a step of the plan that is not taken back, or returns "".
func (p *Plan) lastingStep() string {
	switch {
	case p.Final():
		return "a change of the members or a new machine"
	case slices.ContainsFunc(p.Changes, (*Change).changesStoreKey):
		return "a change of the store's key"
	case slices.ContainsFunc(p.Changes, (*Change).MovesStore):
		return "a move of the store"
	case slices.ContainsFunc(p.Changes, (*Change).MovesArchive):
		return "a new archive.dir of a RAM disk"
	}
	return ""
}

// changesWayIn reports whether the machine's uplink, or the tunnel to it, gets other settings.
func (c *Change) changesWayIn() bool {
	old := c.Machine.Config
	return c.configured() && old != nil && !c.Member.Leaving && (c.changesDial() || old.SSHPort != c.Member.Config.SSHPort)
}

// addsToPending reports whether the change adds a lasting step or another way in to an unconfirmed change. That change
// may have the other of the two, and its files no longer show it.
func (c *Change) addsToPending() bool {
	return c.Machine.Trial.State == Pending && (c.changesWayIn() || c.changesStoreKey() || c.MovesStore() || c.MovesArchive())
}

// closedTunnels names the members whose tunnel gets a port on which nothing listens. A deployment through the uplink
// tries the tunnel instead.
func (p *Plan) closedTunnels() (reasons []string) {
	for _, c := range p.Changes {
		port := c.Member.Config.SSHPort
		isNew := port != 0 && !c.Member.Leaving && port != c.before().SSHPort
		if isNew && !p.ThroughUplink && c.Machine.Ports != nil && !slices.Contains(c.Machine.Ports, port) {
			reasons = append(reasons, fmt.Sprintf("%s: nothing listens on port %d, so the tunnel would not work; set the port of its sshd in [tunnel]", c.Member.Name, port))
		}
	}
	return reasons
}

// CheckWayBack refuses a plan through the uplink that could cut the site off for good.
func (p *Plan) CheckWayBack() error {
	step := p.lastingStep()
	switch {
	case !p.ThroughUplink:
	case step != "" && slices.ContainsFunc(p.Changes, (*Change).changesWayIn):
		return fmt.Errorf("nothing was changed:\n%s is not taken back, so a mistake in the new settings of the uplink or the tunnel "+
			"would cut the site off for good; deploy one after the other", step)
	case slices.ContainsFunc(p.Changes, (*Change).addsToPending):
		return errors.New("nothing was changed:\nthe last deployment is not confirmed, and together with this one it could cut the site off for good; " +
			"finish it with its own files, or wait until the machines have taken it back")
	}
	return nil
}
